import { inOneLine } from '../source/shown.ts'

/** `Severity` says how bad a finding is: with an error nothing of the configuration is applied. */
export type Severity = 'error' | 'warning' | 'info'

export interface Finding {
  severity: Severity
  /** One line without a stop at its end. Names the key or value, and what to do. */
  message: string
  /** Path in the document, such as `coreos.units[0].name`; empty for the whole. */
  path: string
  /** From 1 on; 0 when unknown. */
  line: number
  /** From 1 on; 0 when unknown. */
  column: number
  /** Marks a warning that `--validate` shows as an error: the value is invalid, but the rest can be applied. */
  isInvalid?: true
}

/** `findingOf` builds a finding from a message that may contain untrusted names and values. */
export function findingOf(
  severity: Severity,
  message: string,
  { path, line, column }: Pick<Finding, 'path' | 'line' | 'column'>,
): Finding {
  return { severity, message: inOneLine(message), path, line, column }
}

/** `hasErrors` tells whether nothing of a configuration can be applied. */
export function hasErrors(findings: readonly Finding[]): boolean {
  return findings.some(({ severity }) => severity === 'error')
}

export type Format =
  'empty' | 'script' | 'cloud-config' | 'ignition' | 'butane' | 'container-linux' | 'unknown'

/** Values for `$private_ipv4` and its like, as far as they are known. */
export interface Substitutes {
  private_ipv4?: string
  public_ipv4?: string
  private_ipv6?: string
  public_ipv6?: string
}
