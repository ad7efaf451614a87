import { CancelledError, ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import { type KeyStore, nextEvents } from '#lib/etcd/store.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import type { Clock } from '#lib/time/clock.ts'
import { within } from '#lib/time/within.ts'

/** A watch cannot tell a quiet etcd from a lost one, so the keys are listed again after this long. */
const QUIET_MS_MAX = 60_000
const REMOVALS = ['delete', 'compareAndDelete', 'expire']

/** `changesBelow` yields the changes in a directory in batches, and ends when the keys must be listed again. */
export async function* changesBelow(
  key: string,
  afterIndex: number,
  { keys, clock }: { keys: KeyStore; clock: Clock },
  signal: AbortSignal,
): AsyncGenerator<{ node: EtcdNode; isGone: boolean }[]> {
  const watcher = keys.watch(key, { afterIndex, recursive: true })
  for (;;) {
    const events = await within(clock, QUIET_MS_MAX, late => nextEvents(watcher, late), signal).catch(
      error => {
        if (!(error instanceof CancelledError) && !hasCode(error, ErrorCode.historyCleared)) throw error
      },
    )
    if (events === undefined) return
    yield events.map(({ action, node }) => ({ node, isGone: REMOVALS.includes(action) }))
  }
}

/** `isOvertaken` tells whether a conditional write failed because somebody else wrote first. */
export function isOvertaken(error: unknown): boolean {
  const codes = [ErrorCode.compareFailed, ErrorCode.alreadyExists, ErrorCode.keyNotFound]
  return codes.some(code => hasCode(error, code))
}
