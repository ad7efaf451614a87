// What `meshctl status` shows.

import { splitEndpoint } from './address.ts'
import type { Status, StatusLine } from './commands.ts'
import { hasDoor, NO_TUNNEL, openSeeds } from './knock.ts'
import type { State } from './state.ts'
import { isUp } from './types.ts'
import { guardOf, placesOf } from './view.ts'

const FILTERED =
  'the tunnel works, but a firewall on one of the two machines drops its packets; accept mesh0 there'

/** `statusOf` lists the members, and the seeds that lead to none. */
export function statusOf(state: State): Status {
  const { roster, own, peers } = state
  const members = placesOf(roster).map(({ key, name, address, block }): StatusLine => {
    const peer = peers.get(key)
    if (peer === undefined)
      return { name, address, block, state: key === own.key ? 'this machine' : 'guest', reason: null }
    if (isUp(peer.state)) return { name, address, block, state: 'up', reason: null }
    return {
      name,
      address,
      block,
      state: peer.state === 'new' ? 'new' : 'down',
      reason: peer.knocking.reason,
    }
  })
  // A removed machine stays in a discovery token for ever. That must not make the status fail for ever.
  const gone = new Set(roster.removed.map(mark => mark.address))
  const seeds = openSeeds(state)
    .filter(({ endpoint, key }) => !gone.has(splitEndpoint(endpoint).host) && !peers.has(key ?? ''))
    .filter(seed => !seed.mayBeOutside || hasDoor(seed))
    .map(({ endpoint, knocking: { last, reason } }): StatusLine => {
      return { name: null, address: endpoint, block: null, state: last === 'none' ? 'new' : 'down', reason }
    })
  const { closed } = guardOf(state.settings, { key: own.key, roster })
  return { closed, epoch: roster.epoch, lines: [...members, ...seeds] }
}

/**
 * `withHandshakes` corrects the advice for machines that are down although WireGuard reaches them.
 *
 * @param reached the addresses of the peers that have a session
 */
export function withHandshakes(status: Status, reached: readonly string[]): Status {
  const lines = status.lines.map(line =>
    line.reason === NO_TUNNEL && reached.includes(line.address) ? { ...line, reason: FILTERED } : line,
  )
  return { ...status, lines }
}
