import { fieldsIn } from '#lib/object.ts'

export { fieldsIn as fieldsOf }

/** A version that a machine fell back from. */
export interface Failure {
  version: string
  machine: string
  /** ISO time. */
  at: string
  reason: string
  /** The cause may have been trouble around the machine. It tries again, and the others wait for that. */
  willRetry?: boolean
}

/** `parseFailure` reads a version's failure record. A value in another format counts too: its text is the reason. */
export function parseFailure(version: string, text: string): Failure {
  const { machine, at, reason, willRetry } = fieldsIn(text)
  return {
    version,
    machine: textOf(machine),
    at: textOf(at),
    reason: textOf(reason) || text,
    ...(willRetry === true && { willRetry }),
  }
}

/** A value when it is text, else `''`. */
export function textOf(value: unknown): string {
  return typeof value === 'string' ? value : ''
}
