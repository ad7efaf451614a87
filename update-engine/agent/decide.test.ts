// Every combination of a small set of facts is played to its end, and the rules of `decide` are checked on each.
import t from 'tap'
import { CODES, classOf } from '../release/failure.ts'
import { decide } from './decide.ts'
import { NO_MEMORY } from './memory.ts'

const RUNNING = '1.1.0'
const AWAY = { trouble: 'no answer', code: CODES.transfer }
const entry = (version, more) => ({ version, sha256: version, rollbackIndex: 1, ...more })
const channelOf = (versions, revoked = []) => ({
  channel: 'stable',
  minRollbackIndex: 0,
  releases: versions.map(one => (typeof one === 'string' ? entry(one) : one)),
  revoked,
})
const waits = (version, wish) => ({ version, slot: 'b', sha256: version, ...(wish && { wish }) })
const offer = (version, isBack) => ({ version, base: undefined, ...(isBack && { isBack }) })
const failed = (version, left) => ({
  ...NO_MEMORY,
  failed: [{ version, at: '', reason: 'why', ...(left && { left }) }],
})
const TIMER = { isOnDemand: false }
const PERSON = { isOnDemand: true }
const ALL = ['1.0.0', '1.1.0', '1.2.0', '1.3.0']

/** Plays one check. `answer` is the server's, if there is one. */
function play({ answer, channel = channelOf(ALL), prepared = 'ready', settings, ...given }) {
  const facts = {
    request: TIMER,
    running: RUNNING,
    machineId: 'm',
    now: 0,
    settings: { isDisabled: false, hasServer: answer !== undefined, hasMirror: true, ...settings },
    memory: NO_MEMORY,
    revoked: [],
    waiting: undefined,
    ...given,
  }
  const steps = []
  for (;;) {
    const step = decide(facts)
    if (steps.some(one => one.do === step.do)) throw new Error(`${step.do} twice: ${JSON.stringify(facts)}`)
    steps.push(step)
    if (step.do === 'ask') facts.answer = answer
    else if (step.do === 'look')
      Object.assign(facts, { channel, revoked: [...facts.revoked, ...(channel.revoked ?? [])] })
    else if (step.do === 'prepare') facts.prepared = prepared
    else if (step.do === 'withdraw') facts.waiting = undefined
    else return { steps, end: step, facts, boots: step.offered?.version ?? facts.waiting?.version }
  }
}

function* combinations([first, ...others]) {
  if (first === undefined) return yield {}
  const [name, values] = first
  for (const rest of combinations(others)) for (const value of values) yield { ...rest, [name]: value }
}

const CHOICES = {
  request: [
    TIMER,
    PERSON,
    { ...PERSON, retries: true },
    { ...PERSON, target: '1.2.0' },
    { ...PERSON, from: '/usb' },
  ],
  waiting: [undefined, waits('1.2.0'), waits('1.2.0', 'now'), waits('1.2.0', 'version'), waits('1.0.0')],
  answer: [
    undefined,
    AWAY,
    { reason: 'halted' },
    { reason: 'busy', isRefusal: true },
    offer('1.2.0'),
    offer('1.3.0'),
    offer('1.0.0'),
    offer('1.0.0', true),
  ],
  channel: [
    AWAY,
    channelOf(ALL),
    channelOf(['1.2.0']),
    channelOf(ALL, ['1.2.0']),
    channelOf(ALL, [RUNNING]),
    channelOf([]),
  ],
  revoked: [[], ['1.2.0'], ['1.3.0']],
  memory: [NO_MEMORY, { ...NO_MEMORY, previous: '1.0.0' }, failed('1.3.0'), failed('1.3.0', 'went-back')],
  prepared: ['ready', AWAY, { trouble: 'no nfs', code: CODES.extension }],
  settings: [{}, { target: '1.3.' }],
}

/** Each rule returns true if a played check breaks it. */
const RULES = {
  'a revoked version never boots next': (_, { boots, facts }) => facts.revoked.includes(boots),
  'a machine with a waiting update looks for revocations': ({ waiting }, { steps, end }) =>
    waiting !== undefined && end.do === 'keep' && !steps.some(step => step.do === 'look'),
  'nothing is installed over an update that still waits': (_, { end, facts }) =>
    end.do === 'install' && facts.waiting !== undefined,
  'a halt reaches every update but that of a person': ({ waiting }, { facts, boots }) =>
    facts.answer?.reason === 'halted' && waiting?.wish !== 'version' && boots !== undefined,
  'silence withdraws nothing': ({ waiting, channel, settings }, { facts, boots }) =>
    channel === AWAY &&
    (facts.answer ?? AWAY) === AWAY &&
    settings.target === undefined &&
    !facts.revoked.includes(waiting?.version) &&
    boots !== waiting?.version,
  'the timer leaves the choice of a person alone': ({ waiting, request, prepared }, { facts, boots }) =>
    waiting?.wish === 'version' &&
    request === TIMER &&
    prepared.code !== CODES.extension &&
    !facts.revoked.includes(waiting.version) &&
    boots !== waiting.version,
  'a failed or left version needs -retry': ({ memory, request }, { boots }) =>
    !request.retries && memory.failed.some(({ version }) => version === boots),
  'a server takes a machine back only to its last version, or from a revoked one': (
    { memory },
    { end, facts },
  ) =>
    end.offered?.version === '1.0.0' && !(end.isBack && (memory.previous || facts.revoked.includes(RUNNING))),
  'an offer that is not taken is answered': (_, { end, facts }) =>
    facts.answer?.version !== undefined && end.do === 'rest' && end.code === undefined,
  'only a revoked or failed version is reported as a failure of the version': (_, { end, facts }) =>
    end.code !== undefined &&
    classOf(end.code) === 'version' &&
    ![...facts.revoked, ...facts.memory.failed.map(({ version }) => version)].includes(facts.answer.version),
}

t.test('the rules hold for every combination of facts', t => {
  const broken = {}
  const ends = new Set()
  for (const given of combinations(Object.entries(CHOICES))) {
    const played = play(given)
    ends.add(played.steps.some(step => step.do === 'withdraw') ? `withdraw ${played.end.do}` : played.end.do)
    for (const rule in RULES) if (RULES[rule](given, played)) broken[rule] ??= { given, steps: played.steps }
  }
  for (const rule in RULES) t.equal(broken[rule], undefined, rule)
  t.strictSame([...ends].sort(), ['install', 'keep', 'rest', 'withdraw install', 'withdraw rest'])
  t.end()
})

t.test('what boots next', t => {
  const later = [{ after: '2100-01-01T00:00:00Z', permyriad: 10_000 }]
  const inWaves = channelOf([entry('1.2.0', { waves: later })])
  const only = channelOf(['1.2.0'])
  const waiting = waits('1.2.0')
  const cases = [
    ['a newer version takes the place', { waiting }, '1.3.0'],
    [
      'a lower one, when the waiting one is revoked',
      { waiting: waits('1.3.0'), revoked: ['1.3.0'] },
      '1.2.0',
    ],
    ['none, when the channel has dropped it', { waiting, channel: channelOf([]) }, undefined],
    ['none, when its wave is put off', { waiting, channel: inWaves }, undefined],
    ['but a person has skipped the wave', { waiting: waits('1.2.0', 'now'), channel: inWaves }, '1.2.0'],
    ['none, when updates are switched off', { waiting, settings: { isDisabled: true } }, undefined],
    [
      'but a person asked for it',
      { waiting: waits('1.2.0', 'now'), settings: { isDisabled: true } },
      '1.2.0',
    ],
    ['none, when TARGET has changed', { waiting, channel: AWAY, settings: { target: '1.1.' } }, undefined],
    ["Nebraska's refusal is not a decision", { waiting, answer: { reason: '', isRefusal: true } }, '1.2.0'],
    [
      'a look for another version is none either',
      { waiting, request: { ...PERSON, target: 'none' } },
      '1.2.0',
    ],
    [
      'a machine that was put back skips the versions between',
      { memory: failed('1.3.0', 'went-back') },
      undefined,
    ],
    [
      'unless the server names one',
      { memory: failed('1.3.0', 'went-back'), answer: offer('1.2.0') },
      '1.2.0',
    ],
    ['it takes a later version', { memory: failed('1.2.0', 'went-back') }, '1.3.0'],
    [
      'a cancelled update is not taken by -update',
      { memory: failed('1.2.0', 'cancelled'), channel: only, request: PERSON },
      undefined,
    ],
    [
      'but by its name',
      { memory: failed('1.2.0', 'cancelled'), request: { ...PERSON, target: '1.2.0' } },
      '1.2.0',
    ],
    ['the timer does not overwrite a slot that was chosen by hand', { chosenSlot: 'b' }, undefined],
    ['a person may', { chosenSlot: 'b', request: PERSON }, '1.3.0'],
    [
      'a server takes it back',
      { answer: offer('1.0.0', true), memory: { ...NO_MEMORY, previous: '1.0.0' } },
      '1.0.0',
    ],
  ]
  for (const [name, given, version] of cases) t.equal(play(given).boots, version, name)
  t.end()
})
