// The rules that keep a machine's ordinary accounts from the control ports, whose clients are root on all machines.

import { DEFAULTS } from '../core/settings.ts'
import { LINK, setOf, type Table } from './table.ts'

/** `orlop cluster` guards this port for its update server. Other ports that users guard give no root. */
const UPDATE_PORT = 2386

/** The IDs of image/accounts.json. An extension's account may be made at any time, so /etc/passwd would tell too late. */
export const ACCOUNTS = {
  admins: { root: 0, etcd: 232, discovery: 233, 'orlop-builder': 237 },
  // Not messagebus: it has no network, and nginx and Envoy have its ID in containers with the host's network.
  services: {
    sshd: 102,
    'systemd-network': 103,
    'systemd-resolve': 104,
    'systemd-timesync': 105,
    _rpc: 106,
    statd: 107,
    updates: 234,
    haproxy: 235,
    prometheus: 236,
    'orlop-deploy': 238,
  },
  fleetGroup: 253,
} as const

/** `fleetUsers` returns the IDs of the accounts in the group fleet, from the texts of /etc/passwd and /etc/group. */
export function fleetUsers(passwd: string, group: string): number[] {
  const rows = (text: string) => text.split('\n').map(line => line.split(':'))
  const [, , gid, members = ''] = rows(group).find(([name]) => name === 'fleet') ?? []
  const names = new Set(members.split(','))
  return rows(passwd)
    .filter(([name = '', , uid = '', first]) => isId(uid) && (names.has(name) || first === gid))
    .map(([, , uid]) => Number(uid))
}

function isId(text: string): boolean {
  return /^\d{1,10}$/.test(text) && Number(text) < 2 ** 32
}

/**
 * `accountsTable` returns the sets and chains. They use those of the guard.
 *
 * @param ports the guarded ports
 * @param admins the users who may connect besides the image's; without them, only the image's services are refused
 */
export function accountsTable(ports: readonly number[], admins: readonly number[] | undefined): Table {
  const control = ports.filter(port => DEFAULTS.ports.includes(port) || port === UPDATE_PORT)
  const ids = (ids: readonly number[]) => `{ ${[...new Set(ids)].join(', ')} }`
  const permitted =
    admins === undefined
      ? [`meta skuid != ${ids(Object.values(ACCOUNTS.services))} accept`]
      : [
          `meta skuid ${ids([...Object.values(ACCOUNTS.admins), ...admins])} accept`,
          // For a unit with DynamicUser=, which is in no file.
          `meta skgid ${ACCOUNTS.fleetGroup} accept`,
        ]
  const refuse = 'meta l4proto tcp counter name "control" reject with tcp reset'
  return {
    sets: { control: setOf('type inet_service;', control) },
    chains: {
      // Other destinations stay open: a container may have a port with such a number.
      account: {
        hook: undefined,
        rules: [
          ...permitted,
          `fib daddr type local ${refuse}`,
          `ip daddr @members ${refuse}`,
          `ip daddr @allowed oifname != @inside ${refuse}`,
        ],
      },
      accounts_out: {
        hook: 'filter hook output priority -11',
        rules: ['tcp flags & (syn | ack) == syn tcp dport @control goto account'],
      },
      // The other machine takes the address of a bridge for that of a container, and lets any account call it.
      accounts_in: {
        hook: 'filter hook input priority -9',
        rules: [`tcp dport @control iifname "${LINK}" ip daddr != @own jump shut`],
      },
    },
  }
}
