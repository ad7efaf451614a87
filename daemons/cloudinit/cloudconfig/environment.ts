/**
 * `SPECIFIER` matches the specifiers that systemd expands (systemd.unit(5), SPECIFIERS), such as `%H` for the hostname.
 */
const SPECIFIER = /%([%aAbBCdDEfgGhHiIjJlLmMnNopPqsStTuUvVwWyY])?/g

/**
 * A line `Environment="NAME=value"` of a unit (systemd.exec(5)). Specifiers in the value stay, as in the original. Any
 * other percent sign is written twice, or systemd would ignore the whole line.
 */
export function environmentLine(name: string, value: string): string {
  const escaped = value
    .replaceAll(/["\\]/g, '\\$&')
    .replaceAll(SPECIFIER, (found, letter?: string) => (letter === undefined ? '%%' : found))
  return `Environment="${name}=${escaped}"\n`
}
