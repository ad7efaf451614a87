import type { Endpoint } from '../director.ts'

/** After a request has waited this long, the member is probed. */
const PATIENCE_MS = 1_000

export interface PulseOptions {
  /** `ask` sends a request that the member can answer alone. It rejects if no answer comes in time. */
  ask(url: string): Promise<void>
  /** `isKnown` tells whether requests may still go there. */
  isKnown(endpoint: Endpoint): boolean
  /** A member does not answer, or still does not. */
  failed(endpoint: Endpoint): void
  /** A member has answered a probe. */
  answered?(endpoint: Endpoint): void
  /** Tests override `PATIENCE_MS`. */
  patienceMs?: number
}

/** Requests that wait for one member. */
interface Patient {
  waiting: Set<(error: Error) => void>
  isLost: boolean
}

/**
 * `Pulse` distinguishes hung members from slow ones. A timeout cannot do that: a write waits for an election, and a
 * watch waits until something happens. So `Pulse` probes a member that has pending requests. It keeps probing a hung
 * member until it answers again, so that no further request has to wait for it.
 */
export class Pulse {
  readonly #options: PulseOptions
  readonly #patients = new Map<Endpoint, Patient>()
  #isClosed = false

  constructor(options: PulseOptions) {
    this.#options = options
  }

  /**
   * A request waits for its connection, or for a part of its answer.
   *
   * @param lost called once if the member does not answer anything
   * @returns ends the wait
   */
  wait(endpoint: Endpoint, lost: (error: Error) => void): () => void {
    let patient = this.#patients.get(endpoint)
    if (patient === undefined) {
      patient = { waiting: new Set(), isLost: false }
      this.#patients.set(endpoint, patient)
      this.#later(endpoint, patient)
    }
    const { waiting } = patient
    waiting.add(lost)
    return () => waiting.delete(lost)
  }

  close(): void {
    this.#isClosed = true
  }

  #later(endpoint: Endpoint, patient: Patient): void {
    const { patienceMs = PATIENCE_MS } = this.#options
    setTimeout(() => void this.#feel(endpoint, patient), patienceMs).unref()
  }

  async #feel(endpoint: Endpoint, patient: Patient): Promise<void> {
    const isOwing = patient.waiting.size > 0 || (patient.isLost && this.#options.isKnown(endpoint))
    if (this.#isClosed || !isOwing) {
      this.#patients.delete(endpoint)
      return
    }
    const { answers } = endpoint
    try {
      await this.#options.ask(endpoint.url)
      patient.isLost = false
      this.#options.answered?.(endpoint)
    } catch (error) {
      // A member that has answered others meanwhile is busy, not down.
      patient.isLost = endpoint.answers === answers
      if (!patient.isLost) return this.#later(endpoint, patient)
      this.#options.failed(endpoint)
      const why = new Error(`it does not answer: ${(error as Error).message}`)
      const waiting = [...patient.waiting]
      patient.waiting.clear()
      for (const lost of waiting) lost(why)
    }
    this.#later(endpoint, patient)
  }
}
