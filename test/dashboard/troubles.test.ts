import t from 'tap'
import { DRAINED_KEY } from '#lib/fleet/drain.ts'
import { goneAfter } from '#lib/troubles/seen.ts'
import { troublesOf, unseenOf } from '#lib/troubles/troubles.ts'
import { addUnit, appOf, idOf, seenOf, serviceOf } from './seen.ts'

const NOW = Date.parse('2026-03-04T14:25:00Z')
const HOUR_MS = 3_600_000

/** `clusterOf` returns three healthy machines that are members of the mesh and of etcd. */
function clusterOf() {
  const seen = seenOf(3)
  const mesh = seen.machines.map(({ id, primaryIP }, at) => ({
    id,
    name: `core-${at}`,
    address: primaryIP,
    isDown: false,
  }))
  const etcd = mesh.map(({ address }, at) => ({
    id: `e${at}`,
    name: `m${at}`,
    hosts: [address],
    state: 'healthy',
  }))
  return { ...seen, health: { mesh, etcd, lockMinutes: {} } }
}

function lose(seen, at) {
  seen.machines.splice(at, 1)
  delete seen.listing.names[idOf(at)]
  seen.health.mesh[at].isDown = true
  seen.health.etcd[at].state = 'unreachable'
}

/** `short` returns a service whose one instance, on core-0, is in this state. */
function short(name, state, why, more = {}) {
  const service = serviceOf('reader', name, 1)
  return { ...service, ready: 0, why, instances: [{ ...service.instances[0], state, ...more }] }
}

const linesOf = seen =>
  troublesOf(seen, NOW).map(({ level, what, why, command, alert = {} }) =>
    [
      level,
      what,
      alert.why ?? why,
      command,
      alert.kind,
      alert.restartOf && `restart of ${alert.restartOf.slice(0, 2)}`,
    ]
      .filter(Boolean)
      .join(' | '),
  )

t.test('a dead home has two troubles, and the rest are effects', async t => {
  const seen = clusterOf()
  t.strictSame([linesOf(seen), unseenOf(seen, NOW)], [[], []])
  lose(seen, 2)
  const home = { id: idOf(2), name: 'core-2', isUp: false }
  const services = [
    short('db', 'waiting', 'waits for core-2, which has its data', { machine: undefined }),
    short('web', 'restarting', 'restarts on core-0: no database'),
  ]
  const row = { name: 'reader', home, last: { at: NOW - 600_000 }, overdueAt: NOW, problems: {} }
  seen.apps = { apps: [appOf('reader', { home, services })], unreadable: [], backups: { apps: [row] } }
  t.strictSame(linesOf(seen), [
    'bad | core-2 is unreachable | It has the data of reader',
    'bad | reader: db is down | Its last backup is of 14:15 | fleetctl restore reader',
    'bad | reader: web is down | restarts on core-0: no database | effect',
    'bad | the backup of reader is overdue | no backup has been made | fleetctl backups reader | effect',
    'warn | etcd on core-2 is unreachable | 2 of 3 members serve | fleetctl ssh 00000000 etcdctl cluster-health | effect',
  ])
  t.strictSame(unseenOf(seen, NOW), [`machine ${idOf(2)}`])
  seen.listing.lockHolders = [idOf(2)]
  const { command, alert } = troublesOf(seen, NOW).find(({ key }) => key === 'service reader db')
  t.strictSame(
    [command, alert.command],
    [undefined, 'fleetctl restore reader'],
    'only a late alert advises a restore',
  )
  t.strictSame(
    linesOf(seen).filter(line => !/restart of 02|effect/.test(line)),
    [],
    'the lock explains all',
  )
})

t.test('a member of the mesh is missed until it is removed', async t => {
  const seen = clusterOf()
  seen.gone = [{ ...seen.machines[1], since: 1, metadata: { [DRAINED_KEY]: 'user' } }]
  lose(seen, 1)
  t.equal(
    linesOf(seen)[0],
    'bad | core-1 is unreachable | fleet has lost its heartbeat | restart of 01',
    'it was drained',
  )
  seen.health.mesh.splice(1, 1)
  t.strictSame(linesOf(seen), [
    'bad | etcd member m1 is unreachable | 2 of 3 members serve | fleetctl ssh 00000000 etcdctl cluster-health',
  ])
  seen.health = { lockMinutes: {} }
  t.strictSame(unseenOf(seen, NOW), ['mesh', 'etcd', `machine ${idOf(1)}`])
})

t.test('while the mesh is silent, a dead machine keeps its name, and a removed one stays away', async t => {
  const seen = clusterOf()
  const poll = (machines = seen.machines) => {
    seen.gone = goneAfter(seen, machines, NOW)
  }
  const withoutMesh = () => linesOf({ ...seen, health: { lockMinutes: {} } })
  poll(seen.machines.toSpliced(1, 1))
  lose(seen, 1)
  poll()
  t.strictSame(withoutMesh(), ['bad | core-1 is unreachable | fleet has lost its heartbeat'])
  seen.health.mesh.splice(1, 1)
  poll()
  t.strictSame(withoutMesh(), [])
  seen.health = { lockMinutes: {} }
  poll()
  t.strictSame(withoutMesh(), [], 'also at the next poll')
})

t.test('a restart explains only the troubles of its machine', async t => {
  const seen = clusterOf()
  seen.apps.apps = [appOf('reader', { services: [short('web', 'failed', 'failed on core-0')] })]
  addUnit(seen, 'cron.service', 1, 'failed/failed')
  const explained = id => {
    seen.listing.lockHolders = [id]
    return troublesOf(seen, NOW).flatMap(({ key, alert }) => (alert?.restartOf === id ? key : []))
  }
  t.strictSame([0, 1, 2].map(idOf).map(explained), [['service reader web'], ['unit cron.service'], []])
})

t.test("no alert has a container's words, and a stop by hand is intended", async t => {
  const seen = clusterOf()
  const services = [
    short('db', 'passed', 'unhealthy on core-0: SECRET', { unhealthy: 'SECRET' }),
    short('web', 'restarting', 'restarts on core-0: SECRET', {
      lastExit: { at: 1, status: 137, cause: 'memory' },
    }),
    short('cron', 'stopped', 'was stopped'),
  ]
  const reason = 'it has not become healthy in 5 min: its check says: SECRET'
  const failure = { revision: 2, service: 'web', machine: 'core-0', reason, lines: ['SECRET'] }
  seen.apps.apps = [appOf('reader', { services, failure })]
  t.strictSame(linesOf(seen), [
    'bad | reader: db is down | unhealthy on core-0',
    'bad | reader: web is down | restarts on core-0; it ran out of memory, and was killed (status 137)',
    'bad | reader: cron is down | was stopped | intended',
    'warn | reader: revision 2 failed, rolled back to revision 1 | web on core-0: it has not become healthy in 5 min | fleetctl apps reader | urgent',
  ])
})

t.test('etcd, STATE, updates and the lock', async t => {
  const seen = clusterOf()
  const update = { reason: 'stable.json expired' }
  const set = (at, facts) => seen.facts.set(idOf(at), { facts })
  set(0, { stateFault: { kind: 'lost', why: 'no disk' }, update, updatesFailSince: NOW - 48 * HOUR_MS })
  set(1, { stateFault: { kind: 'read-only', why: 'EROFS' }, update, updatesFailSince: NOW - 49 * HOUR_MS })
  set(2, { update, updatesFailSince: NOW - 47 * HOUR_MS })
  for (const member of seen.health.etcd) Object.assign(member, { state: 'unhealthy', alarm: 'NOSPACE' })
  seen.listing.lockHolders = [idOf(2), 'paused']
  seen.health.lockMinutes = { [idOf(2)]: 60, paused: 59 }
  t.strictSame(linesOf(seen), [
    'bad | core-0 has lost STATE, and keeps changes only in memory | no disk',
    'bad | core-1 cannot write to STATE | EROFS',
    'bad | etcd has the alarm NOSPACE | it refuses writes until the alarm is disarmed | fleetctl ssh 00000000 ETCDCTL_API=3 etcdctl alarm list',
    'warn | core-2 has held the reboot lock for over an hour | other machines cannot restart for their updates | fleetctl ssh 00000000 locksmithctl status | urgent',
    'warn | updates have failed for over two days on core-0, core-1 | stable.json expired | fleetctl ssh 00000000 update_engine_client -status | urgent',
  ])
})

t.test(
  'an app that fails over has no alert of its own meanwhile, and one that cannot has one with the reason',
  async t => {
    const linesWith = (failover, isUp) => {
      const seen = clusterOf()
      if (!isUp) lose(seen, 2)
      const home = { id: idOf(2), name: 'core-2', isUp }
      const down = {
        services: [short('db', 'waiting', 'waits for core-2, which has its data', { machine: undefined })],
      }
      const app = appOf('reader', { home, failover: { waitMs: 300_000, ...failover }, ...(!isUp && down) })
      const row = { name: 'reader', home, last: { at: NOW - 600_000 }, problems: {} }
      seen.apps = { apps: [app], unreadable: [], backups: { apps: [row] } }
      return linesOf(seen).filter(line => / \| reader/.test(line))
    }
    const [ready, suspended] = [
      { state: 'ready', to: 'core-1' },
      { state: 'suspended', why: 'its newest backup is overdue' },
    ]
    t.strictSame([linesWith(ready, true), linesWith({ state: 'resting', why: '' }, true)], [[], []])
    t.match(
      linesWith(ready, false).join(),
      /^bad \| reader: db is down \| .*It fails over to core-1 \| effect$/,
    )
    t.strictSame(linesWith(suspended, true), [
      'warn | reader would not fail over | its newest backup is overdue | fleetctl backups reader',
    ])
    t.strictSame(linesWith(suspended, false), [
      'bad | reader: db is down | It does not fail over, because its newest backup is overdue. Its last backup is of 14:15 | fleetctl restore reader',
      'warn | reader would not fail over | its newest backup is overdue | fleetctl backups reader | effect',
    ])
  },
)
