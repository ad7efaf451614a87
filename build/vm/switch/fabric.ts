import { DelayLines } from './delay.ts'
import type { Faults } from './faults.ts'
import type { Entry, Forwarding } from './forwarding.ts'
import { ETHERNET_BYTES } from './frame.ts'

/** The result of passing a frame to a port, which may be disconnected or have a full queue. */
export type Outcome = 'sent' | 'down' | 'full'
/** Takes a frame for a port; it has to be done with the bytes when it returns. */
export type Output = (frame: Buffer) => Outcome

/** Dropped frames, by reason. */
export interface Dropped {
  /** Incoming: shorter than a frame header. */
  runt: number
  /** Incoming: addressed to the same port, or link-local. */
  filtered: number
  /** Outgoing: no machine was connected. */
  down: number
  /** Outgoing: the queue was full. */
  full: number
  /** Outgoing: the link was cut. */
  cut: number
  /** Outgoing: dropped at random (`dropRatio`). */
  lost: number
  /** Outgoing: too much was in flight on a slow link. */
  held: number
}

/** The traffic of a port since it was created. Bytes are those of frames, without their headers. */
export interface Counters {
  /** From the machine. */
  in: { frames: number; bytes: number }
  /** To the machine. */
  out: { frames: number; bytes: number }
  dropped: Dropped
}

interface Port {
  name: string
  output: Output
  counters: Counters
}

/**
 * The switch without its sockets: ports by name, and the forwarding of frames between them. Times are milliseconds of a
 * monotonic clock.
 */
export class Fabric {
  readonly faults: Faults
  readonly #forwarding: Forwarding
  readonly #delays = new DelayLines()
  readonly #ports = new Map<string, Port>()

  constructor(faults: Faults, forwarding: Forwarding) {
    this.faults = faults
    this.#forwarding = forwarding
  }

  /** Adds a port; one of this name must not be there. */
  add(name: string, output: Output): void {
    if (this.#ports.has(name)) throw new Error(`the port ${name} already exists`)
    this.#ports.set(name, { name, output, counters: newCounters() })
  }

  /** Removes a port with all its state and rules. */
  remove(name: string): void {
    this.unplug(name)
    this.#ports.delete(name)
    this.#delays.forget(name)
    this.faults.forget(name)
  }

  /**
   * Forgets the addresses behind an unplugged port, since they may reappear elsewhere. Frames it sent stay in flight.
   */
  unplug(name: string): void {
    this.#forwarding.forget(name)
  }

  has(name: string): boolean {
    return this.#ports.has(name)
  }

  /** Takes a frame from a port and hands it on. */
  input(name: string, frame: Buffer, nowMs: number): void {
    const from = this.#ports.get(name)
    if (from === undefined) throw new Error(`there is no port ${name}`)
    const { counters } = from
    counters.in.frames++
    counters.in.bytes += frame.length
    if (frame.length < ETHERNET_BYTES) {
      counters.dropped.runt++
      return
    }
    const route = this.#forwarding.route(frame, name, nowMs)
    if (route === 'none') {
      counters.dropped.filtered++
    } else if (route === 'flood') {
      for (const to of this.#ports.values()) if (to !== from) this.#pass(from, to, frame, nowMs)
    } else {
      const to = this.#ports.get(route.to)
      if (to !== undefined) this.#pass(from, to, frame, nowMs)
    }
  }

  /** `nextMs` says when `advance` has something to do; undefined when nothing is on its way. */
  get nextMs(): number | undefined {
    return this.#delays.nextMs
  }

  /** Delivers the delayed frames that are due. */
  advance(nowMs: number): void {
    for (let due = this.#delays.take(nowMs); due !== undefined; due = this.#delays.take(nowMs)) {
      const to = this.#ports.get(due.to)
      if (to === undefined) continue
      if (this.faults.isCut(due.from, due.to)) to.counters.dropped.cut++
      else deliver(to, due.frame)
    }
  }

  /** Returns a port's counters, or undefined if there is no such port. */
  counters(name: string): Counters | undefined {
    const port = this.#ports.get(name)
    return port && structuredClone(port.counters)
  }

  /** Lists the learned addresses and their ports. */
  addresses(nowMs: number): Entry[] {
    return this.#forwarding.entries(nowMs)
  }

  #pass(from: Port, to: Port, frame: Buffer, nowMs: number): void {
    const verdict = this.faults.judge(from.name, to.name)
    if (verdict === 'cut' || verdict === 'lost') to.counters.dropped[verdict]++
    // A frame queues behind those still in flight, even if the link is no longer slow.
    else if (verdict === 'pass' && !this.#delays.isBusy(from.name, to.name)) deliver(to, frame)
    else if (!this.#delays.push(from.name, to.name, frame, nowMs + (verdict === 'pass' ? 0 : verdict)))
      to.counters.dropped.held++
  }
}

function deliver({ output, counters }: Port, frame: Buffer): void {
  const outcome = output(frame)
  if (outcome !== 'sent') {
    counters.dropped[outcome]++
    return
  }
  counters.out.frames++
  counters.out.bytes += frame.length
}

function newCounters(): Counters {
  return {
    in: { frames: 0, bytes: 0 },
    out: { frames: 0, bytes: 0 },
    dropped: { runt: 0, filtered: 0, down: 0, full: 0, cut: 0, lost: 0, held: 0 },
  }
}
