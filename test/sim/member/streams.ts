// A snapshot crosses the simulated network as one message. Both of its ends take it piece by piece, over time.

import type { Env } from '../../../daemons/etcd/member/env.ts'
import type { SnapshotSink, SnapshotSource } from '../../../daemons/etcd/member/network.ts'

/** Only the first pieces wait or break, so that a healed cluster gets a long snapshot through as well. */
const ROUGH_PIECES = 12
const BROKEN_PROBABILITY = 0.01
/** A few pieces wait long, so that segments are rewritten and leaders change meanwhile. */
const GAPS_MS = [0, 0, 0, 1, 1, 5, 20, 200]

type Chance = Pick<Env, 'random' | 'setTimer'>

/** `drain` reads a snapshot to its end and closes it. It answers with undefined if that failed. */
export function drain(
  source: SnapshotSource,
  env: Chance,
  done: (pieces: Uint8Array[] | undefined) => void,
): void {
  const pause = pacer(env)
  const pieces = Array.from(source.head, piece => Buffer.from(piece))
  const end = (isWhole: boolean): void => {
    source.close()
    done(isWhole ? pieces : undefined)
  }
  const next = (): void =>
    source.next((error, piece) => {
      if (error !== undefined || piece === undefined) return end(error === undefined)
      pieces.push(Buffer.from(piece))
      pause(next, () => end(false))
    })
  next()
}

/** `trickle` gives a snapshot to its receiver in pieces of any size, and waits when the receiver says so. */
export function trickle(sink: SnapshotSink, data: Uint8Array, env: Chance): void {
  const pause = pacer(env)
  let at = 0
  const fail = (): void => sink.failed()
  const next = (): void => {
    if (at >= data.length) {
      sink.done(() => {})
      return
    }
    const bytes = Math.ceil(env.random() ** 3 * data.length) || 1
    sink.chunk(data.subarray(at, at + bytes))
    at += bytes
    if (sink.mustWait?.() === true) sink.whenDrained!(isWanted => pause(isWanted ? next : fail, fail))
    else pause(next, fail)
  }
  next()
}

/** `pacer` returns the function that waits between two pieces of one transfer. */
function pacer(env: Chance): (goOn: () => void, broken: () => void) => void {
  let pieces = 0
  return (goOn, broken) => {
    const isRough = ++pieces <= ROUGH_PIECES
    const gapMs = isRough ? GAPS_MS[Math.floor(env.random() * GAPS_MS.length)]! : 0
    env.setTimer(gapMs, isRough && env.random() < BROKEN_PROBABILITY ? broken : goOn)
  }
}
