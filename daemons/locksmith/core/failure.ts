import { isObject } from '#lib/object.ts'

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
  const { machine, at, reason, willRetry } = fieldsOf(text)
  return {
    version,
    machine: textOf(machine),
    at: textOf(at),
    reason: textOf(reason) || text,
    ...(willRetry === true && { willRetry }),
  }
}

/** The fields of a JSON object; none for any other text. */
export function fieldsOf(text: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(text)
    return isObject(value) ? value : {}
  } catch {
    return {}
  }
}

/** A value when it is text, else `''`. */
export function textOf(value: unknown): string {
  return typeof value === 'string' ? value : ''
}
