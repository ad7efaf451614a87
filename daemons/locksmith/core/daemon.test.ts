// The daemon on a scripted machine. Each step before a restart, or before the lock is freed, fails once.

import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { Daemon } from './daemon.ts'
import { LockError } from './semaphore.ts'
import { parseWindow } from './window.ts'

const MINUTE_MS = 60_000
const STORE = {
  endpoints: [],
  api: 2,
  caFile: '',
  certFile: '',
  keyFile: '',
  username: '',
  password: '',
  group: '',
}
const NEED = { version: '2.0.0', slot: 'b' }
const SERVING = {
  services: { 'shop.db': { ready: 1, wanted: 1 } },
  proxy: { isInstalled: true, state: 'serves' },
}
const WAY = 'record, lock, drain, confirm, leave, reboot'

/**
 * Runs a daemon until it restarts the machine, or for `minutes`. `hooks` run before the calls of their name, and may
 * change the `state`, return an answer, or throw. The result has the acts, without repetitions, and the minute of each.
 */
async function run({ hooks = {}, minutes = 30, strategy = 'etcd-lock', window, ...start } = {}) {
  const state = { minute: 0, need: NEED, holders: [], logins: 0, boot: 'first', ...start }
  const [acts, at] = [[], {}]
  let [nowMs, calls, lockedMs] = [0, 0, -1]
  const hook = name => {
    if (++calls > 100_000) throw new Error('the daemon never pauses')
    return hooks[name]?.(state, daemon)
  }
  const act =
    (name, work) =>
    async (...args) => {
      const answer = hook(name)
      if (acts.at(-1) !== name) acts.push(name)
      at[name] = state.minute
      return answer ?? work?.(...args)
    }
  const lock = {
    read: async () => hook('read') ?? { semaphore: 1 - state.holders.length, max: 1, holders: state.holders },
    failure: async () => hook('failure'),
    lock: act('lock', id => {
      lockedMs = nowMs
      state.holders.push(id)
    }),
    unlock: act('unlock', () => void Object.assign(state, { holders: [] })),
    fail: act('fail'),
  }
  const world = {
    machine: {
      id: async () => 'm',
      boot: async () => state.boot,
      need: async () => state.need,
      awaitsTurn: async () => state.awaitsTurn === true,
      outcome: async () => state.outcome,
      holding: async () => state.holding,
      setHolding: holding =>
        act(holding ? 'record' : 'forget', () => void Object.assign(state, { holding }))(),
      alone: async work => hook('alone') ?? (await work()),
      reboot: act('reboot', () => daemon.stop()),
    },
    apps: {
      areDeployed: async () => hook('areDeployed') ?? true,
      serving: async () => hook('serving') ?? SERVING,
      work: async () => hook('work') ?? [],
      drain: act('drain', () => ''),
      leave: act('leave'),
      stay: act('stay'),
    },
    now: () => nowMs,
    date: () => new Date(2027, 0, 4, 4, 0, 0, nowMs),
    async pause(ms) {
      nowMs += ms
      state.minute = Math.floor(nowMs / MINUTE_MS)
      if (state.minute < minutes || acts.at(-1) === 'reboot') return
      acts.push('…')
      daemon.stop()
    },
    isGoingDown: async () => state.isGoingDown === true,
    health: async () => ({ trouble: hook('health'), slot: 'b', uptimeMs: nowMs }),
    logins: async () => state.logins,
    warn: act('warn'),
    confirm: act('confirm'),
    check: act('check'),
    lock: async () => lock,
    tell: async () => {},
    log: () => {},
  }
  const daemon = new Daemon(world, { strategy, store: STORE, window })
  await daemon.run()
  // The lines after the dots are the daemon's own stop.
  return { acts: acts.join(', ').replace(/…, .*/, '…'), at, state, lockedMs }
}

function fail() {
  throw new UserError('no answer')
}

/** Returns a hook that acts at its first call only. */
function once(hook) {
  let isFirst = true
  return (...args) => {
    if (!isFirst) return undefined
    isFirst = false
    return hook(...args)
  }
}

t.test('a restart has its record, the lock, a drain and a last check, in that order', async t => {
  const { acts, state } = await run()
  t.equal(acts, WAY)
  t.strictSame([state.holders, state.holding.served], [['m'], { services: { 'shop.db': 1 }, hasProxy: true }])
  t.equal((await run({ strategy: 'reboot' })).acts, 'drain, confirm, leave, reboot')
  t.equal((await run({ hooks: { areDeployed: () => false } })).acts, 'record, lock, confirm, reboot')
  t.equal((await run({ strategy: 'off' })).acts, '')
})

t.test('there is no restart while a step before the drain fails', async t => {
  for (const [name, done] of [
    ['read', ''],
    ['failure', ''],
    ['alone', ''],
    ['record', ''],
    ['lock', 'record, '],
  ]) {
    t.equal((await run({ hooks: { [name]: fail } })).acts, `${done}…`, name)
    t.equal((await run({ hooks: { [name]: once(fail) } })).acts, WAY, `${name}, once`)
  }
})

t.test('nor while another machine has the lock, or the version has failed elsewhere', async t => {
  t.equal((await run({ holders: ['n'] })).acts, '…')
  const lose = state => {
    state.holders = ['n']
    throw new LockError('none left', 'the lock is taken')
  }
  t.equal((await run({ hooks: { lock: lose } })).acts, 'record, forget, …')
  // The last holder has recorded the failure just before it freed the lock.
  const lock = state =>
    void Object.assign(state, { failure: { machine: 'n', reason: 'bad', willRetry: true } })
  t.equal(
    (await run({ hooks: { lock, failure: state => state.failure } })).acts,
    'record, lock, unlock, forget, …',
  )
  const byHand = state =>
    void Object.assign(state, {
      holding: { boot: 'first', isByHand: true, at: new Date(2027, 0, 4, 4).toISOString() },
    })
  t.equal((await run({ hooks: { alone: once(byHand) }, minutes: 5 })).acts, '…', 'locksmithctl was faster')
})

t.test('a drain is waited for, within its bounds', async t => {
  const until = minute => state => (state.minute < minute ? 'shop.web' : '')
  const rebootOf = async drain => (await run({ hooks: { drain } })).at.reboot
  t.strictSame([await rebootOf(until(7)), await rebootOf(until(99)), await rebootOf(fail)], [7, 15, 2])
  t.equal(
    await rebootOf(state => (state.minute === 5 ? fail() : until(7)(state))),
    7,
    'one silence does not end it',
  )
})

t.test(
  'a restart is called off when its update goes, its lock is lost, or the daemon is stopped',
  async t => {
    const withdraw = state => void Object.assign(state, { need: undefined })
    t.equal((await run({ hooks: { drain: withdraw } })).acts, 'record, lock, drain, stay, unlock, forget')
    t.equal(
      (await run({ hooks: { confirm: withdraw } })).acts,
      'record, lock, drain, confirm, stay, unlock, forget',
    )
    for (const [name, done] of [
      ['drain', 'drain'],
      ['confirm', 'drain, confirm'],
    ]) {
      const hooks = { [name]: state => void Object.assign(state, { holders: ['n'] }) }
      t.equal((await run({ hooks })).acts, `record, lock, ${done}, stay, …`)
    }
    const { acts } = await run({ hooks: { leave: (_, daemon) => daemon.stop() } })
    t.equal(acts, 'record, lock, drain, confirm, leave, stay, unlock, forget')
  },
)

t.test('an agent or a proxy that does not answer holds no restart up', async t => {
  t.equal(
    (await run({ hooks: { confirm: fail, leave: fail, work: fail } })).acts,
    'record, lock, drain, reboot',
  )
})

t.test('after a refused restart the machine serves again, and then goes the whole way anew', async t => {
  const { acts } = await run({ hooks: { reboot: once(fail) } })
  t.equal(acts, `record, lock, drain, confirm, leave, stay, unlock, forget, ${WAY}`)
})

t.test('people get five minutes', async t => {
  const { acts, at } = await run({ logins: 1 })
  t.strictSame([acts, at.reboot], ['record, lock, warn, drain, confirm, leave, reboot', 5])
})

t.test('a restart waits for a job however long it runs, without the lock and without a drain', async t => {
  const work = ({ minute }) => (minute < 600 ? ['the job shop.migrate'] : [])
  for (const strategy of ['etcd-lock', 'reboot']) {
    const { at } = await run({ hooks: { work }, minutes: 700, strategy })
    t.strictSame(new Set(Object.values(at)), new Set([600]))
  }
  const unseen = state => (state.minute < 10 ? work(state) : fail())
  t.equal(
    (await run({ hooks: { work: unseen }, minutes: 700 })).at.reboot,
    69,
    'and for an hour while appd is silent',
  )
})

t.test('a job that begins at any step calls the restart off', async t => {
  const work = ({ jobEnd = 0, minute }) => (minute < jobEnd ? ['the job shop.migrate'] : [])
  for (const name of ['lock', 'drain', 'confirm', 'leave']) {
    const { acts, at } = await run({
      hooks: { work, [name]: state => void Object.assign(state, { jobEnd: 20 }) },
    })
    const done = WAY.slice(0, WAY.indexOf(name) + name.length)
    t.strictSame([acts, at.reboot], [`${done}, ${name === 'lock' ? '' : 'stay, '}unlock, forget, ${WAY}`, 20])
  }
})

t.test(
  'the end of the window cuts a drain short, but no job, after which the window counts again',
  async t => {
    const window = parseWindow('04:00', '10m')
    t.equal((await run({ window, hooks: { drain: () => 'shop.web' } })).at.reboot, 8)
    const work = ({ minute }) => (minute > 0 && minute < 20 ? ['the move of shop'] : [])
    t.equal((await run({ window, hooks: { work }, logins: 1, strategy: 'reboot' })).acts, 'warn, …')
  },
)

t.test('after the restart the lock is kept until the machine and its apps are back', async t => {
  const { holding } = (await run()).state
  const back = more => run({ boot: 'second', need: undefined, holders: ['m'], holding, ...more })
  const down = { ...SERVING, services: { 'shop.db': { ready: 0, wanted: 1 } } }
  t.equal((await back()).acts, 'unlock, forget')
  t.equal((await back({ hooks: { health: () => 'etcd is not healthy' } })).acts, '…')
  t.equal((await back({ hooks: { unlock: fail } })).acts, '…', 'the record stays until the lock is free')
  for (const serving of [fail, () => down, () => ({ ...SERVING, proxy: { state: 'fails' } })])
    t.equal((await back({ hooks: { serving } })).at.unlock, 20)
  let looks = 0
  const flapping = () => (looks++ % 2 === 0 ? SERVING : down)
  t.equal((await back({ hooks: { serving: flapping } })).at.unlock, 20, 'steadily')
  const outcome = { isGood: false, version: '2.0.0', reason: 'bad', at: 'later' }
  t.equal((await back({ outcome })).acts, 'fail, unlock, forget')
  t.equal((await back({ outcome, hooks: { fail } })).acts, '…', 'a bad version is recorded first')
})

t.test('a daemon that is stopped keeps a lock that is still needed', async t => {
  const { holding } = (await run()).state
  const byHand = { ...holding, isByHand: true }
  const goDown = (state, daemon) => {
    state.isGoingDown = true
    daemon.stop()
  }
  for (const start of [
    { hooks: { drain: goDown } },
    { holders: ['m'], holding: byHand, minutes: 5 },
    { holders: ['m'], holding, boot: 'second', hooks: { health: () => 'etcd is not healthy' } },
  ])
    t.strictSame((await run(start)).state.holders, ['m'])
})

t.test('a lock that is ours keeps its record, and so does a restart that is under way', async t => {
  const isOurs = state => {
    state.holders = ['m']
    throw new LockError('is holder', 'this machine has the lock')
  }
  t.equal((await run({ hooks: { lock: once(isOurs) } })).acts, 'record, drain, confirm, leave, reboot')
  const isUnderWay = state => {
    state.isGoingDown = true
    fail()
  }
  t.equal(
    (await run({ hooks: { reboot: isUnderWay }, minutes: 5 })).acts,
    'record, lock, drain, confirm, leave, …',
  )
})

t.test('after any wait the drain and the last check are repeated', async t => {
  const logIn = state => void Object.assign(state, { logins: 1 })
  const again = await run({ hooks: { confirm: logIn } })
  t.equal(again.acts, 'record, lock, drain, confirm, stay, warn, drain, confirm, leave, reboot')
  const breakEtcd = state => void Object.assign(state, { isBroken: true })
  const read = state => (state.isBroken && delete state.isBroken ? fail() : undefined)
  const { acts } = await run({ hooks: { confirm: once(breakEtcd), read } })
  t.equal(acts, 'record, lock, drain, confirm, drain, confirm, leave, reboot')
  const bare = await run({ hooks: { confirm: logIn, areDeployed: () => false } })
  t.equal(bare.acts, 'record, lock, confirm, warn, confirm, reboot', 'without apps')
})

t.test('they are also repeated after a restart that was called off without a wait', async t => {
  const newer = state =>
    void Object.assign(state, { holding: { ...state.holding, store: { ...STORE, group: 'other' } } })
  const { acts } = await run({ hooks: { confirm: once(newer) } })
  t.equal(acts, `record, lock, drain, confirm, stay, unlock, forget, ${WAY}`)
})

t.test('a machine that has given the lock back warns people again', async t => {
  const { acts } = await run({ logins: 1, hooks: { reboot: once(fail) } })
  t.match(acts, /unlock, forget, record, lock, warn, drain/)
})

t.test('a machine that awaits its turn has the agent check while the window is open', async t => {
  const checks = async (window, check = () => {}) => {
    const minutes = []
    const hooks = { check: state => void check(state, minutes.push(state.minute)) }
    const { acts } = await run({ need: undefined, awaitsTurn: true, window, hooks, minutes: 15 })
    return [acts, minutes.join()]
  }
  const short = parseWindow('04:07', '3m')
  t.strictSame(await checks(short), ['check, …', '7,8,9,10'])
  t.strictSame(await checks(short, fail), ['…', '7,8,9,10'], 'an agent that fails is not called more often')
  t.strictSame(await checks(parseWindow('04:00', '4h')), ['check, …', '0,4,8,12'])
  t.strictSame(await checks(undefined), ['', ''], 'without a window it ends')
  const installs = (state, count) => count === 2 && Object.assign(state, { need: NEED, awaitsTurn: false })
  t.strictSame(await checks(parseWindow('04:07', '30m'), installs), [`check, ${WAY}`, '7,8'])
})

t.test("a machine with an earlier update leaves the lock to the roll-out's first machine", async t => {
  const window = parseWindow('04:00', '30m')
  const first = await run({ window })
  const other = await run({ awaitsTurn: true, window })
  t.strictSame([first.acts, first.lockedMs], [WAY, 0])
  t.strictSame([other.acts, other.lockedMs], [WAY, 30_000])
})
