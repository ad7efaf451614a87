import type { Origin } from '../plan/plan.ts'
import { type Finding, findingOf, type Severity } from '../plan/report.ts'

/** `Findings` collects the findings of a configuration. */
export class Findings {
  readonly list: Finding[]

  constructor(list: Finding[] = []) {
    this.list = list
  }

  /** Adds an error, which keeps the whole configuration from being applied. */
  error(origin: Origin, message: string): void {
    this.#add('error', origin, message)
  }

  /** Adds a warning about something that is probably unintended. */
  warning(origin: Origin, message: string): void {
    this.#add('warning', origin, message)
  }

  /** Adds a purely informative finding. */
  info(origin: Origin, message: string): void {
    this.#add('info', origin, message)
  }

  #add(severity: Severity, origin: Origin, message: string): void {
    this.list.push(findingOf(severity, message, origin))
  }
}
