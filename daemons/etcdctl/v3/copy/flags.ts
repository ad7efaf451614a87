import type { FlagSpec } from '#lib/cli/flags.ts'
import { boolFlag, intFlag, textFlag } from '../../command.ts'

const SIDES = { from: 'source', to: 'destination' }

/** `variableOf` names the variable that stands in for a flag such as `from-password`. */
export function variableOf(flag: string): string {
  return `ETCDCTL_${flag.toUpperCase().replace('-', '_')}`
}

export const COPY_VARIABLES = ['from-user', 'from-password', 'to-user', 'to-password'].map(variableOf)

export const COPY_FLAGS: readonly FlagSpec[] = [
  ...Object.entries(SIDES).flatMap(([flag, side]) => [
    { ...textFlag(flag, `client URLs of the ${side}, separated by commas`), placeholder: 'urls' },
    { ...textFlag(`${flag}-api`, `the API of the ${side}: 2 or 3`), default: '3', placeholder: 'n' },
  ]),
  textFlag('prefix', 'only keys that begin with this; a key or directory if a side is v2'),
  boolFlag('json', 'print the result as JSON'),
  ...Object.entries(SIDES).flatMap(([flag, side]) => [
    textFlag(`${flag}-cacert`, `trusted CAs for the ${side} (PEM); else --cacert`),
    textFlag(`${flag}-cert`, `client certificate for the ${side} (PEM); else --cert`),
    textFlag(`${flag}-key`, 'private key of that certificate (PEM); else --key'),
    textFlag(`${flag}-user`, `user[:password] at the ${side}; else $${variableOf(`${flag}-user`)}`),
    textFlag(
      `${flag}-password`,
      `the password; else $${variableOf(`${flag}-password`)}, else it is asked for`,
    ),
  ]),
  { ...textFlag('fleet-prefix', "fleet's etcd_key_prefix"), default: '/_coreos.com/fleet/' },
  {
    ...intFlag('max-request-bytes', 'the limit of a destination of v3, if it was changed'),
    default: '1572864',
  },
]

export const COPY_DESCRIPTION = [
  'Copies keys once, between two clusters or between the two APIs of one. Stop the writers first.',
  '',
  '$ etcdctl copy --from http://old:2379 --to http://new:2379 --prefix /app/     # v3 to v3',
  '$ etcdctl copy --from http://old:2379 --from-api 2 --to http://new:2379       # v2 to v3, as for fleet',
  '',
  'The destination must have no keys there. Keys that it cannot hold are refused before anything is written.',
  'At the end both sides are compared. If the source has changed, or after any other failure or Ctrl-C, the copy',
  'removes what it wrote. The renewal or the end of a TTL is not a change. The source is only read.',
  '',
  'Leases keep their ids and get their remaining time. A TTL of v2 becomes a lease, and an empty directory the key',
  "PATH/. Between v2 and v3, fleet's keys with a TTL are left out: its machines recreate them.",
  '',
  'Revisions, users, roles and passwords are not copied. v2 lists no names that begin with _. The copy asks for those',
  'of fleet, discovery and the mesh; copy any other by itself, with --prefix /_name.',
]
