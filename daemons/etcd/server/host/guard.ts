import type { NetworkEvents } from '../../member/network.ts'
import { ForgottenError } from '../../raft/assert.ts'

/**
 * `guardMember` wraps a member's network events. A message may reveal that some member has lost its promises. The
 * operator must fix that, and a stack trace would not help.
 *
 * @param forgotten called with a line that says what to do; the process should end then
 */
export function guardMember(
  member: NetworkEvents,
  dataDir: string,
  forgotten: (line: string) => void,
): NetworkEvents {
  const fail = (error: unknown): void => {
    if (!(error instanceof ForgottenError)) throw error
    forgotten(`${error.message}; ${error.isOwn ? cureOwn(dataDir) : CURE_OTHER}`)
  }
  return {
    received(message) {
      try {
        member.received(message)
      } catch (error) {
        fail(error)
      }
    },
    snapshotOffered(message, meta) {
      try {
        return member.snapshotOffered(message, meta)
      } catch (error) {
        fail(error)
        return undefined
      }
    },
    unreachable: id => member.unreachable(id),
    removed: () => member.removed(),
  }
}

const CURE_OTHER =
  'find the member whose disk was rolled back, or that runs twice, and start it with --rejoin and an empty data directory'

function cureOwn(dataDir: string): string {
  return `was its disk rolled back, or replaced by a copy? Move ${dataDir} away and start with --rejoin`
}
