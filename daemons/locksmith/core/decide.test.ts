import t from 'tap'
import { backoff, decide, GRACE_MS } from './decide.ts'

const HOUR = 3_600_000
const WALL = Date.parse('2026-05-01T12:00:00Z')
const NEED = { version: '1.5.0', slot: 'b' }
const store = {
  endpoints: ['http://e'],
  caFile: '',
  certFile: '',
  keyFile: '',
  username: '',
  password: '',
  group: '',
}
const HELD = {
  boot: 'now',
  at: '2026-05-01T11:59:00Z',
  isByHand: false,
  need: NEED,
  outcomeBefore: '',
  store,
}
const BEFORE = { ...HELD, boot: 'before' }
const WELL = { trouble: undefined, slot: 'b', uptimeMs: 60_000, outcome: undefined }
const FREE = { available: 1, isHolder: false, failure: undefined }
const MINE = { available: 0, isHolder: true, failure: undefined }
const OPEN = { leftMs: HOUR, opensInMs: 23 * HOUR, lengthMs: HOUR }
const CLOSED = { leftMs: undefined, opensInMs: HOUR, lengthMs: HOUR }

/** Returns the next step. By default the machine has an update and the strategy etcd-lock. */
function next(facts) {
  return decide({
    nowMs: 1_000_000,
    wallMs: WALL,
    strategy: 'etcd-lock',
    store,
    boot: 'now',
    need: NEED,
    holding: undefined,
    window: undefined,
    logins: 0,
    warnedAtMs: undefined,
    refusedUntilMs: undefined,
    lock: undefined,
    health: undefined,
    isNoted: false,
    ...facts,
  })
}

t.test('apps hold the lock and the restart up, within bounds', t => {
  const afterMs = uptimeMs => next({ holding: BEFORE, health: { ...WELL, uptimeMs, missed: 'shop.db' } })
  t.match(afterMs(60_000), { do: 'wait', why: 'the reboot lock is kept: waiting for shop.db' })
  t.match(afterMs(HOUR), { do: 'free', why: 'the other machines wait no longer for shop.db' })
  const asked = facts => next({ isUndrained: true, isUnconfirmed: true, ...facts }).do
  t.strictSame(
    [
      asked({ lock: FREE }),
      asked({ holding: HELD, lock: MINE }),
      asked({ strategy: 'reboot', window: OPEN }),
    ],
    ['claim', 'drain', 'drain'],
  )
  t.equal(
    asked({ strategy: 'reboot', window: { ...OPEN, leftMs: 60_000 } }),
    'confirm',
    'the restart stays in its window',
  )
  t.end()
})

t.test('the update agent is asked last of all', t => {
  const asked = facts => next({ isUnconfirmed: true, ...facts }).do
  t.equal(asked({ holding: HELD, lock: MINE }), 'confirm')
  t.equal(asked({ strategy: 'reboot' }), 'confirm')
  t.equal(asked({ lock: FREE }), 'claim', 'not before the lock')
  t.equal(asked({ strategy: 'reboot', window: CLOSED }), 'wait', 'not before the window')
  t.equal(
    asked({ strategy: 'reboot', logins: 1, warnedAtMs: 1_000_000 }),
    'wait',
    'not while people have time',
  )
  t.equal(asked({ strategy: 'reboot', logins: 1, warnedAtMs: 1_000_000 - GRACE_MS }), 'confirm')
  t.end()
})

t.test('the way to a restart', t => {
  t.match(next({}), { do: 'look' })
  t.match(next({ lock: FREE }), { do: 'claim', need: NEED })
  t.match(next({ holding: HELD, lock: MINE }), { do: 'reboot' })
  t.match(next({ holding: HELD, lock: undefined }), { do: 'look' }, 'looked at again before')
  t.match(next({ lock: { ...FREE, available: 0 } }), {
    do: 'wait',
    isTrying: true,
    why: /others|other machines/,
  })
  t.match(next({ lock: MINE }), { do: 'claim' }, 'held, and not noted on the disk')
  t.match(next({ holding: HELD, lock: FREE }), { do: 'claim' }, 'noted, and not held')
  const newer = { version: '1.6.0', slot: 'b' }
  t.match(
    next({ holding: HELD, lock: MINE, need: newer }),
    { do: 'claim', need: newer },
    'the note says into what',
  )
  t.match(next({ strategy: 'reboot' }), { do: 'reboot' }, 'without a lock')
  t.end()
})

t.test('nothing to do', t => {
  t.match(next({ need: undefined }), { do: 'end' })
  t.match(next({ strategy: 'off' }), { do: 'end' })
  t.match(next({ need: undefined, holding: HELD }), { do: 'free' }, 'the update was taken back')
  t.match(next({ strategy: 'off', holding: HELD }), { do: 'free' })
  t.end()
})

t.test('who waits holds nothing', t => {
  const failure = { version: '1.5.0', machine: 'm', at: '', reason: 'no kernel' }
  const waits = [
    { window: CLOSED },
    { refusedUntilMs: 1_001_000 },
    { lock: { ...FREE, failure } },
    { window: { ...OPEN, leftMs: GRACE_MS - 1 }, logins: 1 },
  ]
  for (const facts of waits) {
    t.match(next(facts), { do: 'wait', isTrying: false }, JSON.stringify(facts))
    const lock = facts.lock && { ...MINE, failure }
    t.match(next({ ...facts, holding: HELD, lock }), { do: 'free' }, JSON.stringify(facts))
  }
  t.match(
    next({ lock: { ...FREE, failure } }).why,
    /1\.5\.0 was rolled back on m: no kernel; .* retry 1\.5\.0/,
  )
  const elsewhere = { ...HELD, store: { ...store, group: 'web' } }
  t.match(next({ holding: elsewhere, lock: MINE }), { do: 'free' })
  t.match(next({ window: CLOSED }).ms, 300_000, 'the clock may be set meanwhile')
  t.match(next({ window: { ...CLOSED, opensInMs: 7 } }).ms, 7)
  t.end()
})

t.test('people have five minutes, within the window', t => {
  const held = { holding: HELD, lock: MINE, logins: 2, window: OPEN }
  t.match(next(held), { do: 'warn' })
  t.match(next({ ...held, warnedAtMs: 990_000 }), { do: 'wait', ms: GRACE_MS - 10_000 })
  t.match(next({ ...held, warnedAtMs: 1_000_000 - GRACE_MS, window: CLOSED }), { do: 'reboot' })
  const short = { leftMs: 1, opensInMs: HOUR, lengthMs: 60_000 }
  t.match(next({ ...held, window: short }), { do: 'warn' }, 'a window that is shorter than that')
  t.match(
    next({ ...held, warnedAtMs: 990_000, need: undefined }),
    { do: 'free' },
    'the update was taken back',
  )
  t.end()
})

t.test('after a restart: freed when the machine is good, whatever window and updates say', t => {
  const back = facts =>
    next({ holding: BEFORE, health: { ...WELL, ...facts }, window: CLOSED, need: undefined })
  t.match(back({}), { do: 'free' })
  t.match(next({ holding: BEFORE, health: WELL, strategy: 'off' }), { do: 'free' })
  t.match(back({ trouble: 'etcd' }), { do: 'wait', isTrying: true, why: 'the reboot lock is kept: etcd' })
  const fell = { isGood: false, version: '1.5.0', reason: 'no etcd', at: 'T2' }
  t.match(back({ slot: 'a', outcome: fell }), { do: 'note', version: '1.5.0', reason: 'no etcd' })
  t.match(back({ slot: 'a' }), { do: 'wait' }, 'the agent has not said why')
  t.match(back({ slot: 'a', uptimeMs: HOUR }), { do: 'free' }, 'nor will it: somebody chose the other slot')
  const noted = { holding: BEFORE, health: { ...WELL, outcome: fell }, isNoted: true }
  t.match(next(noted), { do: 'free' })
  const old = { ...BEFORE, outcomeBefore: 'T2' }
  t.match(
    next({ holding: old, health: { ...WELL, outcome: fell } }),
    { do: 'free' },
    'an outcome of long ago',
  )
  const plain = { ...BEFORE, need: undefined }
  t.match(next({ holding: plain, health: { ...WELL, slot: 'a' } }), { do: 'free' }, 'no update waited')
  t.throws(() => next({ holding: BEFORE }), /health is required/)
  t.end()
})

t.test('locksmithctl reboot has its time', t => {
  const byHand = { ...HELD, isByHand: true }
  t.match(next({ holding: byHand, need: undefined }), { do: 'wait' })
  t.match(next({ holding: byHand, need: undefined, wallMs: WALL + HOUR }), { do: 'free' }, 'it was killed')
  t.end()
})

t.test('tries: 5 s, doubled up to 5 minutes', t => {
  t.strictSame(
    [0, 1, 2, 6, 7, 1000].map(tries => backoff(tries)),
    [5_000, 10_000, 20_000, 300_000, 300_000, 300_000],
  )
  t.end()
})
