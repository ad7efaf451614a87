import t from 'tap'
import { seeded } from '#lib/seeded.ts'
import { afterLook, afterTry, isDue } from './decide.ts'
import { decodeState, encodeState, NO_STATE } from './state.ts'

const MINUTE_MS = 60_000
const bad = (key = 'a', alert = {}) => ({ key, level: 'bad', what: key, why: '', alert })
const warn = (key = 'a', alert = {}) => ({ ...bad(key, alert), level: 'warn' })
const during =
  (from, to, ...troubles) =>
  minute =>
    minute >= from && minute < to ? troubles : []

/** `play` looks twice a minute, and returns a line for each message. The state passes through its text each time. */
function play(minutes, troublesAt, more = {}) {
  const { unseenAt = () => [], isDown = () => false, isMutedAt = () => false, hooksAt = () => ['h'] } = more
  let text = encodeState(NO_STATE)
  const lines = []
  for (let minute = 0; minute < minutes; minute += 0.5) {
    const [now, isMuted] = [1e12 + minute * MINUTE_MS, isMutedAt(minute)]
    const found = {
      troubles: troublesAt(minute),
      unseen: unseenAt(minute),
      hooks: hooksAt(minute),
      events: more.eventsAt?.(minute),
    }
    const state = afterLook(decodeState(text), { ...found, minutes: 0.5, now, minuteMs: MINUTE_MS, isMuted })
    for (const [id, outbox] of Object.entries(state.outboxes)) {
      if (!isDue(outbox, isMuted)) continue
      const failure = isDown(minute, id) ? 'down' : undefined
      const changes = outbox.changes.map(({ kind, notice }) => `${kind} ${notice.key}`).join(', ')
      lines.push(`${minute} ${id === 'h' ? '' : `${id}: `}${failure ?? changes}`)
      state.outboxes[id] = afterTry(outbox, failure, now)
    }
    text = encodeState(state)
  }
  return lines
}

t.test('a trouble opens after its wait, and closes after five minutes without it', async t => {
  t.strictSame(play(40, during(0, 10, bad())), ['3 opened a', '16 closed a'])
  t.strictSame(play(40, during(0, 20, warn())), ['11 opened a', '26 closed a'])
  t.strictSame(play(40, during(0, 2, bad())), [])
  t.strictSame(play(40, during(0, 10, warn())), [])
  t.strictSame(play(40, during(0, 0.5, warn('a', { kind: 'urgent' }))), ['1 opened a', '6.5 closed a'])
  t.strictSame(play(40, during(0, 40, bad('a', { kind: 'intended' }), bad('b', { kind: 'effect' }))), [])
  const worse = minute => [minute < 20 || minute > 25 ? warn() : bad()]
  t.strictSame(play(40, worse), ['11 opened a', '21 opened a'], 'a warning that turns bad is told again')
})

t.test('a crash loop opens once', async t => {
  for (const period of [1, 1.5, 3, 5])
    t.match(
      play(600, minute => (minute % period === 0 ? [bad()] : [])).join(),
      /^\d+ opened a$/,
      `${period} min`,
    )
  t.strictSame(
    play(600, minute => (minute % 6 === 0 ? [bad()] : [])),
    [],
    'rare moments do not add up',
  )
})

t.test('a trouble that is told dates from its last return', async t => {
  const look = { unseen: [], hooks: [], minutes: 1, minuteMs: MINUTE_MS, isMuted: false }
  const sinceAfter = looks =>
    looks.reduce((state, troubles, now) => afterLook(state, { ...look, troubles, now }), NO_STATE).troubles[0]
      .notice.since
  const [restart, dead] = [[bad('a', { restartOf: '1' })], [bad()]]
  t.equal(sinceAfter([restart, restart, [], dead, dead, dead]), 3)
  t.equal(sinceAfter([restart, restart, dead, dead, dead]), 0)
  t.equal(sinceAfter([dead, dead, dead, [], dead]), 0, 'an open one keeps the time that was told')
})

t.test('what cannot be seen is not closed', async t => {
  const unseenAt = during(10, 60, 'machine 1')
  t.strictSame(play(90, during(0, 10, bad('a', { source: 'machine 1' })), { unseenAt }), [
    '3 opened a',
    '66 closed a',
  ])
  t.strictSame(
    play(90, minute => [bad('a', minute < 10 ? {} : { kind: 'effect' })]),
    ['3 opened a'],
  )
})

t.test('a planned restart has a quarter of an hour', async t => {
  const of = id => bad('a', { restartOf: id })
  t.strictSame(play(60, during(0, 15, of('1'))), [])
  t.strictSame(play(20, during(0, 20, of('1'))), ['16 opened a'])
  const loop = minute => (minute % 2 === 0 ? [of('1')] : minute % 2 === 1 ? [bad()] : [])
  t.strictSame(play(20, loop), ['17 opened a'], 'a crash loop that it explains only at times is told')
  const update = minute =>
    minute % 12 < 9 ? [of(`${Math.floor(minute / 12)}`)] : minute % 12 < 10.5 ? [bad()] : []
  t.strictSame(
    play(600, minute => (minute % 12 < 9 ? update(minute) : [])),
    [],
    'each machine has its own',
  )
  t.strictSame(play(600, update), [], 'the usual wait begins when the lock is given back')
  t.strictSame(
    play(20, minute => [of(`${Math.floor(minute / 5)}`)]),
    ['16 opened a'],
    'one that never ends is told',
  )
})

t.test('the changes of a minute are one message, and bad ones are repeated daily', async t => {
  const troubles = minute => [bad(), warn('w'), ...(minute >= 0.5 ? [bad('b')] : [])]
  t.strictSame(play(3000, troubles), [
    '3 opened a, opened b',
    '11 opened w',
    '1443 still a, still b',
    '2883 still a, still b',
  ])
})

t.test('a URL that fails is tried at growing intervals, and holds up no other', async t => {
  const more = { hooksAt: () => ['h', 'other'], isDown: (minute, id) => id === 'h' && minute < 90 }
  t.strictSame(play(200, during(0, 10, bad()), more), [
    ...['3 down', '3 other: opened a', '4 down', '6 down', '10 down', '16 other: closed a'],
    ...['18 down', '34 down', '64 down', '94 opened a, closed a'],
  ])
})

t.test('a new URL hears of what is open, and a muted one of what is left', async t => {
  const hooksAt = minute => (minute < 10 ? [] : ['h'])
  t.strictSame(
    play(20, () => [bad()], { hooksAt }),
    ['11 opened a'],
  )
  const troubles = minute => [
    ...during(0, 10, bad('before'))(minute),
    ...during(6, 12, bad('brief'))(minute),
    ...during(6, 99, bad())(minute),
  ]
  t.strictSame(play(60, troubles, { isMutedAt: minute => minute >= 5 && minute < 40 }), [
    '3 opened before',
    '40 opened a, closed before',
  ])
})

t.test('the state is bounded, and a damaged one starts over', async t => {
  const long = 'ü'.repeat(5000)
  const hooks = ['1', '2', '3', '4', '5']
  let state = NO_STATE
  for (let at = 0; at < 60; at++) {
    const troubles = Array.from({ length: 300 }, (_, n) => ({
      ...bad(`${Math.floor(at / 15)} ${n}`),
      what: long,
      why: long,
    }))
    state = afterLook(state, {
      troubles,
      unseen: [],
      minutes: 0.5,
      now: 1,
      minuteMs: MINUTE_MS,
      hooks,
      isMuted: false,
    })
  }
  t.strictSame(
    [state.troubles.length, state.outboxes[1].changes.length, state.outboxes[1].dropped > 0],
    [100, 50, true],
  )
  t.ok(Buffer.byteLength(encodeState(state)) < 512 * 1024)
  for (const text of [
    '',
    'null',
    '{"format":1}',
    encodeState(state).replace('"format":1', '"format":2'),
    encodeState(state).replace('"waited":', '"x":'),
  ])
    t.equal(decodeState(text), NO_STATE)
})

t.test('nothing is lost over holders that die and URLs that fail', async t => {
  const [KEYS, CALM_AT] = [['a', 'b', 'c'], 400]
  let [lost, repeats] = [[], 0]
  for (let seed = 1; seed <= 60; seed++) {
    const random = seeded(seed)
    const present = new Set()
    // By URL and key, the last kind that has arrived, and the openings that have not.
    const [heard, owed] = [new Map(), new Set()]
    let [text, isDown] = [encodeState(NO_STATE), false]
    for (let step = 0; step < CALM_AT + 100; step++) {
      const happens = chance => step < CALM_AT && random() < chance
      for (const key of KEYS) if (happens(0.05) && !present.delete(key)) present.add(key)
      isDown = step < CALM_AT && isDown !== happens(0.05)
      // A new holder has counted no time yet, and has another clock.
      const [minutes, now] = happens(0.1) ? [0, 1e12 + random() * 1e6] : [0.5, 1e12 + step * 30_000]
      const look = {
        troubles: [...present].map(key => bad(key)),
        unseen: [],
        hooks: ['1', '2'],
        isMuted: false,
      }
      const before = decodeState(text)
      const state = afterLook(before, { ...look, minutes, now, minuteMs: MINUTE_MS })
      if (happens(0.1)) continue
      text = encodeState(state)
      for (const { notice, opened } of state.troubles)
        if (opened && !before.troubles.some(old => old.opened && old.notice.key === notice.key))
          for (const id of look.hooks) owed.add(`${id} ${notice.key}`)
      for (const [id, outbox] of Object.entries(state.outboxes).filter(([, one]) => isDue(one, false))) {
        const fails = isDown && id === '1'
        for (const { kind, notice } of fails ? [] : outbox.changes) {
          if (heard.get(`${id} ${notice.key}`) === kind) repeats++
          heard.set(`${id} ${notice.key}`, kind)
          if (kind === 'opened') owed.delete(`${id} ${notice.key}`)
        }
        state.outboxes[id] = afterTry(outbox, fails ? 'down' : undefined, now)
      }
      // The holder may die between the delivery and its second write.
      if (!happens(0.2)) text = encodeState(state)
    }
    const wrong = ['1', '2'].flatMap(id =>
      KEYS.filter(key => (heard.get(`${id} ${key}`) === 'opened') !== present.has(key)),
    )
    if (wrong.length > 0 || owed.size > 0) lost.push(seed)
  }
  t.strictSame(lost, [])
  t.ok(repeats > 0, 'holders have died after a delivery')
})

t.test('an event is told once, and is neither resolved nor repeated', async t => {
  const eventsAt = minute => [...during(2, 1500, warn('x'))(minute), ...during(20, 21, warn('y'))(minute)]
  t.strictSame(
    play(1600, () => [], { eventsAt }),
    ['3 opened x', '21 opened y'],
  )
})
