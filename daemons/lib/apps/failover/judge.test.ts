import t from 'tap'
import { judge } from './judge.ts'
import { decodeLease, encodeFailover, roleOf } from './lease.ts'
import { failoverLines, failoverOf } from './status.ts'

const MINUTE = 60_000
const NOW = Date.parse('2027-01-08T14:25:00Z')
const [A, B] = ['core-02', 'core-03'].map(name => ({ id: name.slice(-1), name }))
const HEAD = { phase: 'running', good: 7, home: A, generation: 4, transferredIn: 3 }
const LEASE = { state: 'held', home: A, on: B, boot: 'x' }
const BACKUP = {
  everyMs: 1,
  on: B,
  last: { generation: 4, revision: 7 },
  overdueAt: NOW + MINUTE,
  problems: {},
}
const FAILOVER = {
  at: NOW - MINUTE,
  from: B,
  to: A,
  generation: 3,
  pointAt: NOW - 10 * MINUTE,
  logAt: NOW - 233_000,
}

function verdict({ head = {}, lease = {}, backup = {}, ...more } = {}): string {
  const times = { waitMs: 5 * MINUTE, silentMs: 5.3 * MINUTE, quorumMs: MINUTE, now: NOW, minuteMs: MINUTE }
  const scene = {
    head: { ...HEAD, ...head },
    lease: { ...LEASE, ...lease },
    backup: { ...BACKUP, ...backup },
  }
  const { kind, why } = judge({
    ...times,
    isRestarting: false,
    isStopped: false,
    isPointCurrent: true,
    earlierBytes: [],
    ...scene,
    ...more,
  })
  return why ?? kind
}

t.test('it waits for the lease and the wait, a restart, and a steady quorum', async t => {
  t.strictSame(
    [
      {},
      { silentMs: 5.2 * MINUTE },
      { waitMs: 1, silentMs: 3.2 * MINUTE },
      { quorumMs: 59_000 },
      { isRestarting: true, silentMs: 20.2 * MINUTE },
      { lease: { isDrained: true }, silentMs: 20.2 * MINUTE },
      { isRestarting: true, silentMs: 20.3 * MINUTE },
      { waitMs: 120 * MINUTE, silentMs: 121 * MINUTE, backup: { overdueAt: NOW - 60 * MINUTE } },
      { lease: { state: 'revoked' } },
      { head: { failover: { at: NOW - 1441 * MINUTE } } },
    ].map(verdict),
    ['take', 'wait', 'wait', 'wait', 'wait', 'wait', 'take', 'take', 'take', 'take'],
  )
})

t.test('on any doubt it refuses, and says why', async t => {
  for (const [changes, why] of [
    [{ waitMs: 0 }, 'failover is off'],
    [{ lease: { home: B } }, 'core-02 has not taken its lease'],
    [{ lease: { state: 'released', why: 'of this' } }, 'of this'],
    [
      { lease: { state: 'doubted' } },
      'core-02 has restarted without taking its lease, and may run a release without failover',
    ],
    [{ head: { failover: { at: NOW - 1439 * MINUTE } } }, 'it has begun a failover within the last day'],
    [{ head: { failover: { at: NOW + MINUTE } } }, 'it has begun a failover within the last day'],
    [{ head: { phase: 'watching' } }, 'a roll-out is under way'],
    [{ head: { phase: 'failed' } }, 'its last roll-out has failed'],
    [{ isStopped: true }, 'a service with its data has been stopped'],
    [{ backup: { everyMs: 0 } }, 'its timed backups are off'],
    [{ backup: { last: undefined } }, 'core-02 has made no backup yet'],
    [{ backup: { last: { generation: 3, revision: 7 } } }, 'core-02 has made no backup yet'],
    [{ backup: { on: A } }, 'its backup machine is changing'],
    [{ head: { good: 8 }, isPointCurrent: false }, 'no backup has been made of revision 8 yet'],
    [{ backup: { overdueAt: NOW - 6 * MINUTE } }, 'its newest backup is overdue'],
    [
      { lease: { memoryBytes: 4e9 }, freeBytes: 2e9 },
      'it needs 4.0 GB of memory, and core-03 has 2.0 GB free',
    ],
    [
      { lease: { memoryBytes: 3e9 }, freeBytes: 4e9, earlierBytes: [5e9, 3e9] },
      'it needs 3.0 GB of memory, and core-03 has 1.0 GB free beside the other apps of its home',
    ],
    [{ backup: { problems: { damage: {} } } }, 'its backups were damaged'],
    [{ backup: { test: { hasFailed: true } } }, 'its last restore test has failed'],
  ])
    t.equal(verdict(changes), why)
})

t.test('a home is a former one from the start of a failover, but not of a move', async t => {
  const moving = { ...HEAD, transfer: {}, failover: FAILOVER }
  const heads = [
    HEAD,
    moving,
    { ...moving, generation: 3 },
    { ...HEAD, home: B },
    { ...HEAD, phase: 'removed' },
    undefined,
  ]
  t.strictSame(
    heads.map(head => roleOf(head, A.id)),
    ['home', 'home', 'former', 'former', 'none', 'none'],
  )
})

t.test('a lease that is damaged, or of a newer release, is none', async t => {
  t.strictSame(decodeLease(encodeFailover(LEASE)), LEASE)
  const others = [{ format: 2 }, { state: 'kept' }, { home: null }, { on: {} }, { memoryBytes: '1' }]
  for (const text of ['', 'null', ...others.map(other => encodeFailover({ ...LEASE, ...other }))])
    t.equal(decodeLease(text), undefined, text)
})

t.test('the state is ready only while the backup machine is up and says so', async t => {
  const lines = (changes = {}) => {
    const known = {
      lease: LEASE,
      readiness: { by: B.id, home: A.id },
      view: { machines: new Map([[B.id, B]]) },
    }
    const body = failoverOf({
      head: HEAD,
      waitMs: 5 * MINUTE,
      ...known,
      now: NOW,
      minuteMs: MINUTE,
      ...changes,
    })
    return body && failoverLines(body, NOW).join('\n')
  }
  t.strictSame(
    [
      {},
      { waitMs: 0 },
      { lease: undefined },
      { view: { machines: new Map() } },
      { readiness: undefined },
      { readiness: { by: B.id, home: B.id } },
      { readiness: { by: B.id, home: A.id, why: 'of this' } },
      { head: { ...HEAD, transfer: {}, failover: { ...FAILOVER, to: B, generation: 4 } } },
      { head: { ...HEAD, failover: FAILOVER } },
    ].map(lines),
    [
      'failover: after 5m, to core-03',
      undefined,
      'failover: suspended, because core-02 has not taken its lease',
      'failover: suspended, because its backup machine core-03 is unreachable',
      'failover: suspended, because its backup machine core-03 has not reported',
      'failover: suspended, because its backup machine core-03 has not reported',
      'failover: suspended, because of this',
      'failover: under way, to core-03',
      'failover: suspended, because it has begun a failover at 14:24 UTC, and makes one a day\n' +
        'failed over from core-03 at 14:24 UTC. Its PostgreSQL data is of 14:21:07 UTC, and its other data of 14:15 UTC',
    ],
  )
})
