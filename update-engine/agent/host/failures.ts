import { jsonIn } from '#lib/object.ts'
import type { Installed } from '../judgement.ts'
import { shortenReason } from '../reason.ts'
import type { Machine } from './machine.ts'

/** Written by /usr/lib/orlop/boot-failed: a line of JSON for each boot that was given up. */
const FAILURES = 'var/lib/update_engine/boots.jsonl'
const REASON_CHARS_MAX = 2000

/** A boot that was not healthy. */
interface BootFailure {
  at: string
  slot: string
  version: string
  reason: string
  /** The last lines of the unit that failed. */
  log?: string
  /** The cause may have been around the machine. */
  isUnsure?: boolean
}

/**
 * `readBootFailure` returns why a version's latest failed boot was abandoned, or undefined if the boot failed too early
 * to record a reason.
 */
export async function readBootFailure(machine: Machine, version: string): Promise<string | undefined> {
  const failure = await lastFailure(machine, version)
  if (failure === undefined) return undefined
  const log = (failure.log ?? '').trim()
  return shortenReason(`${failure.reason}${log === '' ? '' : `\n${log}`}`, REASON_CHARS_MAX)
}

/** `isFailureUnsure` tells whether a version's latest boot may have failed for trouble around the machine. */
export async function isFailureUnsure(machine: Machine, { version, slot }: Installed): Promise<boolean> {
  const failure = await lastFailure(machine, version)
  return failure?.isUnsure === true && failure.slot === slot
}

async function lastFailure(machine: Machine, version: string): Promise<BootFailure | undefined> {
  const lines = ((await machine.read(FAILURES)) ?? '').split('\n')
  return lines.flatMap(readLine).findLast(one => one.version === version)
}

/** `readLine` skips a line that was torn by a power cut. */
function readLine(line: string): BootFailure[] {
  const value = jsonIn(line) as Partial<BootFailure> | null | undefined
  return typeof value?.version === 'string' && typeof value.reason === 'string' ? [value as BootFailure] : []
}
