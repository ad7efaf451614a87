import { edits, type Mistake } from '../lib/planted/bug.ts'

const HOST = 'daemons/mesh/host'
const KERNEL = 'daemons/mesh/kernel'
const DOOR_TEST = `${HOST}/door.test.ts`
const FIREWALL_TEST = 'test/mesh/firewall.test.ts'

/** Mistakes of meshd at its door, in its loop and in the kernel. */
export const MESH_DAEMON_MISTAKES: readonly Mistake[] = [
  {
    // A removed machine resumes its last session.
    name: 'doorGivesTickets',
    edits: edits(`${HOST}/door.ts`, ['secureOptions: constants.SSL_OP_NO_TICKET,', '']),
    test: DOOR_TEST,
  },
  {
    // A removed machine holds a connection open while the secret changes.
    name: 'doorKeepsOldSecret',
    edits: edits(`${HOST}/door.ts`, [' && secret === this.#options.secret()', '']),
    test: DOOR_TEST,
  },
  {
    // Any server with a public certificate passes for a member.
    name: 'knockTakesCertificate',
    edits: edits(`${HOST}/knock.ts`, ['ca: [],', ''], [' || !tls.isSessionReused()', '']),
    test: DOOR_TEST,
  },
  {
    // The new secret travels while the removed machine still has its tunnel.
    name: 'rosterShownBeforeApplied',
    edits: edits(`${HOST}/loop.ts`, ['this.#outward.push(effect)', 'this.#executors.begin(effect)']),
    test: `${HOST}/loop.test.ts`,
  },
  {
    // Clients still get the container's address when it is stopped.
    name: 'drainNotAwaited',
    edits: edits(`${HOST}/control.ts`, ['spread(DRAIN_MS_MAX)', 'spread(0)']),
    test: 'test/mesh/daemon.test.ts',
    grep: '/an open cluster/',
  },
  {
    // Each restart of meshd empties the proxies of its machine.
    name: 'instancesBeforeFirstPolls',
    edits: edits(`${HOST}/control.ts`, ['await member.settled', '']),
    test: 'test/mesh/daemon.test.ts',
    grep: '/an open cluster/',
  },
  {
    // Closing a live cluster cuts off each machine that has no tunnel yet.
    name: 'openMachineRoutesAtOnce',
    edits: edits(`${KERNEL}/plan.ts`, ['= routed ?', '= true ?']),
    test: `${KERNEL}/kernel.test.ts`,
  },
  {
    // etcd calls whoever takes the address of a peer that is not a member yet.
    name: 'noOutputChain',
    edits: edits(`${KERNEL}/firewall.ts`, ["'filter hook output priority -10'", 'undefined']),
    test: FIREWALL_TEST,
  },
  {
    // Containers see one another's machines as sources.
    name: 'noSourceChain',
    edits: edits(`${KERNEL}/firewall.ts`, ["'nat hook postrouting priority 99'", 'undefined']),
    test: FIREWALL_TEST,
  },
  {
    // A container outside the mesh reaches etcd at the bridge of another machine.
    name: 'routedBlockNotInRange',
    edits: edits(`${KERNEL}/plan.ts`, ['{ ...containers, range }', 'containers']),
    test: FIREWALL_TEST,
  },
  {
    // A container uses up the connections by which a removal spreads.
    name: 'pollOpenToContainers',
    edits: edits(`${KERNEL}/firewall.ts`, [
      'ip saddr != @members ',
      'ip saddr @members ip saddr != @members ',
    ]),
    test: FIREWALL_TEST,
  },
  {
    // A forger's packet counts as part of a connection between two members.
    name: 'forgerJoinsConnection',
    edits: edits(`${KERNEL}/paths.ts`, ["'ct status confirmed goto forged',", '']),
    test: 'test/mesh/paths.test.ts',
  },
  {
    // Behind a provider's NAT, etcdctl hangs when it picks the member on its own machine.
    name: 'ownPublicAddressGuarded',
    edits: edits(`${KERNEL}/firewall.ts`, ["'ct status dnat ct original ip daddr @outer accept',", '']),
    test: FIREWALL_TEST,
  },
]
