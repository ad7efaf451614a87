/** Spellings of YAML 1.1 (yaml.org/type/bool.html), in any letter case. */
const TRUE = /^(y|yes|true|on)$/i
const FALSE = /^(n|no|false|off)$/i
const NULL = /^(~|null|)$/i
const OTHER_BASE = /^([-+]?)0(x[0-9a-f_]+|b[01_]+|o?[0-7_]+)$/i
/** Without a zero before other digits: that is an octal number, or a mistake in one. */
const FLOAT = /^[-+]?((?!0\d+$)\d[\d_]*(\.\d*)?|\.\d+)(e[-+]?\d+)?$/i

/** `isNullWord` tells whether a plain scalar of YAML means null. */
export function isNullWord(text: string): boolean {
  return NULL.test(text)
}

/** `truthOfWord` parses a YAML boolean; undefined for any other word. */
export function truthOfWord(text: string): boolean | undefined {
  if (TRUE.test(text)) return true
  return FALSE.test(text) ? false : undefined
}

/** `numberOfWord` parses a YAML number in any base (`0100` and `0o100` are 64); undefined for any other word. */
export function numberOfWord(text: string): number | undefined {
  const [, sign, digits] = OTHER_BASE.exec(text) ?? []
  if (digits === undefined && !FLOAT.test(text)) return undefined
  const number = Number(digits === undefined ? text.replaceAll('_', '') : prefixed(digits))
  if (!Number.isFinite(number)) return undefined
  return (sign === '-' ? -number : number) + 0
}

/** `integerOfWord` parses a YAML integer, including `1e4` or `4.0` as programs write it; otherwise undefined. */
export function integerOfWord(text: string): number | undefined {
  const number = numberOfWord(text)
  return Number.isSafeInteger(number) ? number : undefined
}

/** `0` and digits are octal, as in C. */
function prefixed(digits: string): string {
  const plain = digits.replaceAll('_', '').toLowerCase()
  return `0${/^[xbo]/.test(plain) ? plain : `o${plain}`}`
}
