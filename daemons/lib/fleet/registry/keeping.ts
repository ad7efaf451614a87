import { goJson } from '../../cli/quote.ts'
import type { EtcdNode } from '../../etcd/types.ts'
import type { Subtree } from './subtree.ts'

/*
 * Kept states: the leader keeps the unit states and heartbeats of all machines alive.
 *
 * In the original each machine renews them key by key, so that they expire with the machine. That costs three requests
 * for each unit, again and again, while nothing happens. If all daemons support it, the leader renews them for all:
 *
 * 1. The leader gives the states directory a TTL, renews it, and announces that in `lease/states`.
 * 2. While that key exists, machines write their keys with a TTL so long that they need not renew them.
 * 3. A machine's heartbeat covers all its keys. When it expires, the leader deletes them, and readers ignore them
 *    until then.
 * 4. Without a leader that keeps states, the directory and the key expire, along with the leftovers of dead machines.
 *    Live machines write their keys again and renew them themselves.
 *
 * A daemon declares its support in its machine's entry. While any entry lacks that, rules 1 and 2 do not apply.
 *
 * All this is for v2. On v3 a machine's keys share the lease of its heartbeat.
 */

/** The TTL of kept keys. They are still renewed, and have a TTL so that nothing stays for ever. */
export const KEPT_SECONDS = 30 * 86_400
/** A key with a longer TTL counts as kept, since no machine renews its own keys that rarely. */
const KEPT_SECONDS_MIN = 86_400

/** `isKept` tells whether a key lives as long as its machine, and not by itself. */
export function isKept({ ttl }: Pick<EtcdNode, 'ttl'>): boolean {
  return ttl > KEPT_SECONDS_MIN
}

/**
 * `encodeKeeping` returns the value of `lease/states`. It changes when the directory is replaced and its states lost.
 */
export function encodeKeeping(directoryIndex: number): string {
  return goJson({ Directory: directoryIndex })
}

/** `keepingOf` reads that value from a mirror of `lease/`. It is undefined while machines renew their own states. */
export function keepingOf(leases: Pick<Subtree, 'group'>): string | undefined {
  return leases.group('states').get('')
}

/** A state in a listing. */
export interface ListedState {
  name: string
  machineId: string
  node: EtcdNode
}

/** `listedStates` returns all states in a listing of `states/`, or of one unit's directory in it. */
export function listedStates(node: EtcdNode): ListedState[] {
  if (node.dir) return (node.nodes ?? []).flatMap(listedStates)
  const [name = '', machineId = ''] = node.key.split('/').slice(-2)
  return [{ name, machineId, node }]
}
