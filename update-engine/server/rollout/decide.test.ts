import t from 'tap'
import { placeInLine } from '../../release/choice.ts'
import { advance, isTooMany, nextStageAt } from './advance.ts'
import { decide, nextVersion } from './decide.ts'
import { DEFAULT_POLICY, orderable } from './model.ts'
import { isOpen } from './window.ts'

const NOW = Date.parse('2026-12-21T12:00:00Z') // A Monday.
const MINUTE = 60_000
/** Place 5272 in the line for 1.2.3. */
const machine = {
  id: '69d27b356a94476da859461d3a3bc6fd',
  alias: '',
  group: 'stable',
  version: '1.0.0',
  state: 'waiting',
  failed: [],
  firstSeen: 0,
  lastSeen: 0,
}
const rollout = {
  version: '1.2.3',
  state: 'running',
  stages: DEFAULT_POLICY.stages,
  stage: 2,
  startedAt: 0,
  stageAt: 0,
  goodAt: 0,
  excused: 0,
}
const tally = { underWay: 0, good: 5, failed: 0, begun: 0, first: undefined, waiting: 1, listeningSince: 0 }
const floors = new Map([
  ['1.2.3', undefined],
  ['1.1.0', undefined],
])
const ask = (change = {}) => {
  const { group = {}, ...rest } = change
  return decide({
    group: { id: 'stable', policy: DEFAULT_POLICY, rollout, ...group },
    machine,
    place: placeInLine(machine.id, '1.2.3'),
    tally,
    floors,
    now: NOW,
    isOnDemand: false,
    ...rest,
  })
}
const weekdays = { days: [1, 2, 3, 4, 5], from: '09:00', to: '17:00', timeZone: 'Europe/Berlin' }

t.test('reasons come in their order', t => {
  t.strictSame(ask(), { offer: '1.2.3' })
  const policy = {
    ...DEFAULT_POLICY,
    window: { ...weekdays, days: [0] },
    periodLimit: { machines: 3, minutes: 60 },
    concurrentMax: 2,
  }
  // The test starts with every obstacle in place and removes them one by one.
  const all = {
    group: { rollout: { ...rollout, state: 'paused', stage: 1, why: 'a holiday' }, policy },
    machine: { ...machine, version: '1.2.3', failed: ['1.2.3'] },
    tally: { ...tally, begun: 3, underWay: 2 },
    floors: new Map([['1.2.3', '1.1.0']]),
  }
  const steps = [
    ['paused', {}],
    ['halted', { group: { ...all.group, rollout: { ...all.group.rollout, state: 'halted' } } }],
    ['current', { group: { ...all.group, rollout: { ...rollout, stage: 1 } } }],
    ['failed-before', { machine: { ...machine, failed: ['1.2.3'] } }],
    ['floor', { machine }],
    ['window', { floors }],
    ['stage', { group: { rollout: { ...rollout, stage: 1 }, policy: { ...policy, window: undefined } } }],
    ['period-limit', { group: { rollout, policy: { ...policy, window: undefined } } }],
    ['concurrent-limit', { tally: { ...all.tally, begun: 2 } }],
  ]
  let question = all
  for (const [code, change] of steps) {
    question = { ...question, ...change }
    const { reason } = ask(question)
    t.equal(reason?.code, code, reason?.text)
    t.match(reason?.text, /^[^\n]{15,200}$/)
  }
  t.strictSame(ask({ ...question, tally }), { offer: '1.2.3' })
  t.end()
})

t.test('a person passes over window, stage and limits, and over nothing else', t => {
  const policy = { ...DEFAULT_POLICY, window: { ...weekdays, days: [0] }, concurrentMax: 1 }
  const group = { rollout: { ...rollout, stage: 0 }, policy }
  t.match(ask({ group }), { reason: { code: 'window' } })
  t.strictSame(ask({ group, isOnDemand: true }), { offer: '1.2.3' })
  t.match(ask({ group: { rollout: { ...rollout, state: 'halted' } }, isOnDemand: true }), {
    reason: { code: 'halted' },
  })
  t.match(ask({ machine: { ...machine, failed: ['1.2.3'] }, isOnDemand: true }), {
    reason: { code: 'failed-before' },
  })
  t.end()
})

t.test('who asks again gets the same offer', t => {
  const group = { rollout, policy: { ...DEFAULT_POLICY, concurrentMax: 1 } }
  const full = { ...tally, underWay: 1 }
  const grant = { version: '1.2.3', rollout: '1.2.3', at: 0 }
  t.match(ask({ group, tally: full }), { reason: { code: 'concurrent-limit' } })
  t.strictSame(ask({ group, tally: full, machine: { ...machine, state: 'downloading', grant } }), {
    offer: '1.2.3',
  })
  t.end()
})

t.test('floors are taken one after the other, pins are kept', t => {
  const chain = new Map([
    ['3.0.0', '2.0.0'],
    ['2.0.0', '1.5.0'],
    ['1.5.0', undefined],
  ])
  t.equal(nextVersion('3.0.0', '1.0.0', chain), '1.5.0')
  t.equal(nextVersion('3.0.0', '1.5.0', chain), '2.0.0')
  t.equal(nextVersion('3.0.0', '2.1.0', chain), '3.0.0')
  t.equal(nextVersion('3.0.0', '1.0.0', new Map([['3.0.0', '2.0.0']])), undefined)
  t.equal(nextVersion('1.0.0', '0.1.0', new Map([['1.0.0', '1.0.0']])), undefined, 'a floor that is none')
  t.match(ask({ pin: '1.1.' }), { reason: { code: 'pinned', text: /pinned to 1\.1\./ } })
  t.strictSame(ask({ pin: '1.2.' }), { offer: '1.2.3' })
  t.end()
})

t.test('the first stage has one machine at least', t => {
  const early = { rollout: { ...rollout, stage: 0 } }
  const untried = { ...tally, good: 0, first: machine.id }
  t.strictSame(ask({ group: early, tally: untried }), { offer: '1.2.3' })
  t.match(ask({ group: early, tally: { ...untried, underWay: 1 } }), { reason: { code: 'stage' } })
  t.match(ask({ group: early, tally: { ...untried, first: 'another' } }), { reason: { code: 'stage' } })
  t.end()
})

t.test('versions that are none count as the oldest', t => {
  t.strictSame(['1.2.3', '1.2.3+nightly', 'v1', '', '🚢', '1.2.3-beta.1'].map(orderable), [
    '1.2.3',
    '1.2.3',
    '0.0.0',
    '0.0.0',
    '0.0.0',
    '1.2.3-beta.1',
  ])
  t.strictSame(ask({ machine: { ...machine, version: '"><script>' } }), { offer: '1.2.3' })
  t.end()
})

t.test('a roll-out halts at so many failures', t => {
  const { limit } = DEFAULT_POLICY
  t.ok(isTooMany(1, 0, { failures: 1, ratio: 0 }))
  t.notOk(isTooMany(1, 0, limit))
  t.ok(isTooMany(2, 38, limit))
  t.notOk(isTooMany(2, 39, limit))
  t.notOk(isTooMany(0, 0, { failures: 0, ratio: 0 }))
  const first = { ...rollout, stage: 0 }
  const failed = { ...tally, failed: 1, good: 0 }
  t.equal(advance(first, failed, DEFAULT_POLICY, NOW), 'halt')
  t.equal(advance({ ...first, excused: 1 }, failed, DEFAULT_POLICY, NOW), undefined, 'a person knew of it')
  t.equal(advance({ ...first, state: 'paused' }, failed, DEFAULT_POLICY, NOW), undefined)
  t.end()
})

t.test('a stage follows when all have ended and time has passed', t => {
  const first = { ...rollout, stage: 0, stageAt: NOW, goodAt: NOW + 5 * MINUTE }
  const at = NOW + 65 * MINUTE
  t.equal(nextStageAt(first, tally), at)
  t.equal(advance(first, tally, DEFAULT_POLICY, at - 1), undefined)
  t.equal(advance(first, tally, DEFAULT_POLICY, at), 'stage')
  t.equal(advance(first, { ...tally, underWay: 1 }, DEFAULT_POLICY, at), undefined)
  const deaf = { ...tally, listeningSince: at - MINUTE }
  t.equal(nextStageAt(first, deaf), at + 59 * MINUTE, 'a server that was away listens for a while first')
  t.equal(advance(first, { ...tally, good: 0 }, DEFAULT_POLICY, at), undefined, 'nobody has proved it')
  t.equal(advance(rollout, tally, DEFAULT_POLICY, at), undefined, 'one machine waits')
  t.equal(advance(rollout, { ...tally, waiting: 0 }, DEFAULT_POLICY, at), 'done')
  t.end()
})

t.test('windows go by the clock on the wall', t => {
  const at = (window, time) => isOpen(window, Date.parse(time))
  t.ok(at(weekdays, '2026-12-21T08:00:00Z'), 'Monday 09:00 in Berlin')
  t.notOk(at(weekdays, '2026-12-21T07:59:00Z'))
  t.notOk(at(weekdays, '2026-12-21T16:00:00Z'))
  t.notOk(at(weekdays, '2026-12-20T10:00:00Z'), 'Sunday')
  t.ok(at(weekdays, '2026-07-20T07:00:00Z'), 'summer time')
  const night = { days: [6], from: '22:00', to: '04:00', timeZone: 'UTC' }
  t.ok(at(night, '2026-12-19T23:00:00Z'))
  t.ok(at(night, '2026-12-20T03:59:00Z'), 'the night of Saturday')
  t.notOk(at(night, '2026-12-19T03:00:00Z'), 'that one was of Friday')
  t.end()
})
