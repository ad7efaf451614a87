/** Modes as people give them to files and folders, in octal digits. */
// biome-ignore format: short words need no line each
const USUAL = [
  '400', '440', '444', '500', '550', '555', '600', '640', '644', '660', '664', '666',
  '700', '711', '750', '755', '770', '775', '777', '1777', '2755', '2775', '4755',
]
/** Octal digits, with a zero before them or as YAML 1.2 writes them. */
const OCTAL = /^(?:0o?)?([0-7]{3,4})$/
const DECIMAL = new Map(USUAL.map(digits => [String(Number.parseInt(digits, 8)), digits]))

/** `looksOctal` tells whether digits are those of a usual mode in octal, and so were hardly meant as a decimal number. */
export function looksOctal(digits: string): boolean {
  return USUAL.includes(digits)
}

/**
 * `modeOfDecimal` converts the decimal value of a usual mode to octal with a leading zero, or returns undefined. A
 * program that reads YAML and writes it again makes 420 of 0644. No such number is a usual mode when it is taken for
 * octal.
 */
export function modeOfDecimal(digits: string): string | undefined {
  const mode = DECIMAL.get(digits)
  return mode === undefined ? undefined : `0${mode}`
}

/** The bits of `permissions` of a cloud-config, in any of its spellings; undefined when it is not a mode. */
export function permissionBits(text: string): number | undefined {
  const digits = OCTAL.exec(modeOfDecimal(text) ?? text)?.[1]
  return digits === undefined ? undefined : Number.parseInt(digits, 8)
}
