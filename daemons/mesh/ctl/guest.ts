import { DOOR_PORT } from '../core/types.ts'
import type { Answers } from './protocol.ts'

/** The smallest MTU that IPv6 allows: a guest's way to the cluster is unknown. */
const MTU = 1280
/**
 * A machine's address is both an endpoint and a destination within the tunnel. So Linux must route WireGuard's own
 * packets apart, by their mark. The apps of other systems do that by themselves, and refuse these lines.
 */
const FOR_LINUX = [
  `FwMark = ${DOOR_PORT}`,
  `Table = ${DOOR_PORT}`,
  `PostUp = ip rule add not fwmark ${DOOR_PORT} table ${DOOR_PORT}`,
  `PreDown = ip rule del not fwmark ${DOOR_PORT} table ${DOOR_PORT}`,
]

/** `guestFile` returns a guest's file for wg-quick or for an app. A comment stands in for an unknown private key. */
export function guestFile(
  { guest, machines }: Pick<Answers['guest'], 'guest' | 'machines'>,
  { privateKey, isForApp }: { privateKey: string | undefined; isForApp: boolean },
): string[] {
  return [
    '[Interface]',
    privateKey === undefined
      ? '# Copy the line PrivateKey from the former file.'
      : `PrivateKey = ${privateKey}`,
    `Address = ${guest.addresses[0]}/32`,
    `MTU = ${MTU}`,
    ...(isForApp ? [] : FOR_LINUX),
    ...machines.flatMap(({ key, endpoint, networks }) => [
      '[Peer]',
      `PublicKey = ${key}`,
      `Endpoint = ${endpoint}`,
      `AllowedIPs = ${networks.join(', ')}`,
      'PersistentKeepalive = 25',
    ]),
  ]
}
