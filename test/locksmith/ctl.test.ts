// locksmithctl against the real store: what it prints, and what is in the store afterwards.

import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { RebootLock } from '../../daemons/locksmith/core/lock.ts'
import { Places } from '../../daemons/locksmith/core/places.ts'
import { COMMANDS } from '../../daemons/locksmith/ctl/commands.ts'
import { runProgram } from '../../daemons/locksmith/ctl/program.ts'
import { VirtualClock } from '../fleet/lib/clock.ts'
import { FakeEtcd } from '../fleet/lib/etcd.ts'

const KEY = '/coreos.com/updateengine/rebootlock/semaphore'
const NOWHERE = 'http://nowhere:1'
const NOW = '2026-05-01T12:00:00.000Z'

/** A cluster store, and a machine that `locksmithctl` is called on. */
function setUp(t, apps = undefined) {
  const clock = new VirtualClock()
  const etcd = new FakeEtcd(clock, () => 0.5)
  t.teardown(() => etcd.close())
  const state = { holding: undefined, need: undefined, reboots: 0, refuses: false, signals: 0, isRoot: true }
  const machine = {
    id: async () => 'own',
    boot: async () => 'boot',
    alone: work => work(),
    need: async () => state.need,
    outcome: async () => undefined,
    holding: async () => state.holding,
    setHolding: async holding => {
      state.holding = holding
    },
    reboot: async () => {
      if (state.refuses) throw Object.assign(new Error('refused'), { code: 'EACCES' })
      state.reboots += 1
    },
  }
  const run = async (...words) => {
    let [out, err] = ['', '']
    let traced: unknown
    const io = {
      env: { LOCKSMITHCTL_GROUP: '' },
      out: text => {
        out += text
      },
      err: text => {
        err += text
      },
      ask: state.ask,
      now: () => NOW,
      isRoot: () => state.isRoot,
      machine,
      draining: apps && { apps, clock },
      sendNeedReboot: async () => {
        state.signals += 1
      },
      connect: async (settings, trace) => {
        traced = { settings, trace }
        const { client } = etcd.connect('ctl')
        if (settings.endpoints.includes(NOWHERE)) {
          const refuse = () => Promise.reject(new UserError('connection refused'))
          return { lock: { read: refuse }, close: () => client.close() }
        }
        return { lock: new RebootLock(client.keys, new Places(settings.group)), close: () => client.close() }
      },
    }
    let status: number | undefined
    const running = runProgram(words, io).then(value => {
      status = value
    })
    await clock.until(() => status !== undefined, 60_000)
    await running
    return { status, out, err, traced }
  }
  return { run, etcd, state }
}

t.test('a dry run, or a no on a terminal, changes nothing, and does not even make the lock', async t => {
  const { run, etcd, state } = setUp(t)
  const plans = {
    'lock b': 'To lock: b; then 0 of 1 may restart\n',
    reboot: 'To lock: own; then 0 of 1 may restart\nTo restart: this machine\n',
    'send-need-reboot':
      "To signal: an update waits for a restart; the agent's listeners may restart this machine\n",
    'set-max 3': 'To set: 3 may restart at once, in place of 1\n',
  }
  state.ask = async () => 'n'
  for (const [line, plan] of Object.entries(plans)) {
    const [dry, refused] = [
      await run(...line.split(' '), '--dry-run', '--yes'),
      await run(...line.split(' ')),
    ]
    t.strictSame(
      [dry.status, dry.out, refused.status, refused.err.startsWith(plan)],
      [0, plan, 1, true],
      line,
    )
  }
  t.match(await run('retry', '1.2.0', '--dry-run'), { status: 1, err: /no failure is recorded/ })
  t.strictSame([etcd.peek(KEY), state.reboots, state.signals, state.holding], [undefined, 0, 0, undefined])
  t.equal((await run('lock', 'b', '--yes')).status, 0)
  t.equal((await run('unlock', 'b', '--dry-run')).out, 'To unlock: b; then 1 of 1 may restart\n')
  t.equal((await run('unlock', 'b', '--dryrun', '--yes')).status, 2, 'a mistyped flag after the operand')
  t.equal(etcd.peek(KEY), '{"semaphore":0,"max":1,"holders":["b"]}')
  const without = COMMANDS.filter(({ flags }) => !flags?.some(({ names }) => names[0] === 'dry-run'))
  t.strictSame(
    without.map(({ name }) => name),
    ['status'],
  )
})

t.test('the lock, as the original shows it', async t => {
  const { run, etcd } = setUp(t)
  t.match(await run('status'), { status: 0, out: 'Available: 1\nMax: 1\n', err: '' })
  t.equal(etcd.peek(KEY), '{"semaphore":1,"max":1,"holders":null}')
  t.match(await run('lock'), { status: 0, out: '', err: '' })
  t.equal(etcd.peek(KEY), '{"semaphore":0,"max":1,"holders":["own"]}')
  t.match(await run('lock', 'b'), { status: 1, out: '', err: 'Error locking: semaphore is at 0\n' })
  t.match(await run('set-max', '3'), { status: 0, out: 'Old-Max: 1\nMax: 3\n' })
  t.match(await run('lock'), { status: 1, err: 'Error locking: holder exists\n' })
  t.match(await run('lock', 'b'), { status: 0 })
  const { out } = await run('status')
  t.equal(
    out,
    `Available: 1\nMax: 3\n\nMACHINE ID\nb\nown\n\nHELD SINCE                BY\n${NOW}  b\n${NOW}  own\n`,
  )
  t.match(await run('unlock'), { status: 0, out: '' })
  t.match(await run('unlock', 'b'), { status: 0 })
  t.match(await run('unlock', 'b'), { status: 1, err: 'Error unlocking: holder does not exist\n' })
  t.equal(etcd.peek(KEY), '{"semaphore":3,"max":3,"holders":[]}')
  t.equal((await run('status')).out, 'Available: 3\nMax: 3\n')
})

t.test('groups, and a store that has something else', async t => {
  const { run, etcd } = setUp(t)
  t.match(await run('-group', 'a b', 'lock', 'x'), { status: 0 })
  const key = '/coreos.com/updateengine/rebootlock/groups/a+b/semaphore'
  t.equal(etcd.peek(key), '{"semaphore":0,"max":1,"holders":["x"]}')
  t.equal((await run('status')).out, 'Available: 1\nMax: 1\n')
  etcd.write(KEY, 'x')
  t.match(await run('status'), {
    status: 1,
    err: /^Error getting value: .*semaphore is not a valid reboot lock: "x"; remove it/,
  })
  etcd.isDown = true
  const away = await run('status')
  t.match(away, { status: 1, err: /^Error getting value: etcd does not answer: / })
  t.equal(away.err.split('\n').length, 2, 'one line')
})

t.test('versions that fell back', async t => {
  const { run, etcd, state } = setUp(t)
  const note = { machine: 'm1', at: NOW, reason: 'etcd failed\nno space' }
  etcd.write('/coreos.com/updateengine/rebootlock/failed/1.5.0', JSON.stringify(note))
  etcd.write('/coreos.com/updateengine/rebootlock/failed/1.6.0', 'by hand')
  const { out } = await run('status')
  t.match(
    out,
    /\n\nFAILED VERSION {2}ON MACHINE {2}AT +REASON\n1\.5\.0 +m1 +\S+Z {2}etcd failed \| no space\n1\.6\.0 +by hand\n$/,
  )
  state.need = { version: '1.5.0', slot: 'b' }
  t.match(await run('reboot'), {
    status: 1,
    err: /1\.5\.0, which waits for the restart, was rolled back on m1: .* retry 1\.5\.0/s,
  })
  t.equal(state.reboots, 0)
  t.match(await run('retry', '1.5.0'), { status: 0, out: '' })
  t.match(await run('retry', '1.5.0'), { status: 1, err: /no failure is recorded for version 1\.5\.0/ })
  t.match(await run('retry'), { status: 1, err: /retry needs one version/ })
  t.match(await run('reboot'), { status: 0 })
  t.equal(state.reboots, 1)
})

t.test('reboot takes the lock, and leaves a note by which it is given back', async t => {
  const { run, etcd, state } = setUp(t)
  state.isRoot = false
  t.match(await run('reboot'), { status: 1, err: 'Must be root to initiate reboot.\n' })
  state.isRoot = true
  state.refuses = true
  t.match(await run('reboot'), { status: 1 })
  t.equal(state.holding, undefined)
  t.equal(etcd.peek(KEY), '{"semaphore":1,"max":1,"holders":[]}')
  await run('lock', 'other')
  t.match(await run('reboot'), { status: 1, err: 'Error locking: semaphore is at 0\n' })
  t.equal(state.holding, undefined)
  await run('unlock', 'other')
  state.refuses = false
  t.match(await run('-endpoint', 'h:1', 'reboot'), { status: 0, out: '', err: '' })
  t.match(state, {
    reboots: 1,
    holding: { boot: 'boot', isByHand: true, store: { endpoints: ['http://h:1'] } },
  })
  t.equal(etcd.peek(KEY), '{"semaphore":0,"max":1,"holders":["own"]}')
})

t.test('reboot waits for the drain unless -no-drain, and stops the proxy either way', async t => {
  const calls = []
  const waits = ['shop.web', 'shop.web', '']
  const note =
    (name, answer = () => undefined) =>
    async () =>
      calls.push(name) && answer()
  const { run, state } = setUp(t, {
    areDeployed: async () => true,
    serving: async () => ({ services: { 'shop.web': { ready: 2, wanted: 2 } }, proxy: { state: 'serves' } }),
    drain: note('drain', () => waits.shift()),
    leave: note('leave'),
    stay: note('stay'),
  })
  t.match(await run('reboot'), {
    status: 0,
    err: 'draining: waiting for shop.web\nthe machine is drained\nstopping the proxy\n',
  })
  t.strictSame(calls.splice(0), ['drain', 'drain', 'drain', 'leave'])
  t.strictSame(state.holding.served, { services: { 'shop.web': 2 }, hasProxy: true })
  t.match(await run('reboot', '-no-drain'), { status: 0 })
  t.strictSame([calls.splice(0), state.reboots], [['leave'], 2])
  state.refuses = true
  t.match(await run('reboot', '-no-drain'), { status: 1 })
  t.strictSame(calls, ['leave', 'stay'], 'after a refused restart the proxy serves again')
})

t.test('a reboot that reaches no etcd leaves no note, which nobody could ever clear', async t => {
  const { run, state } = setUp(t)
  t.match(await run('-endpoint', NOWHERE, 'reboot'), { status: 1, err: /connection refused/ })
  t.strictSame([state.holding, state.reboots], [undefined, 0])
  t.match(await run('reboot'), { status: 0 })
})

t.test('words and flags', async t => {
  const { run, state } = setUp(t)
  t.match(await run('x'), {
    status: 2,
    out: 'locksmithctl: unknown subcommand: "x"\nRun \'locksmithctl help\' for usage.\n',
  })
  t.match(await run('-version'), { status: 0, out: 'locksmithctl version 0.6.2\n' })
  t.match(await run('--nope'), { status: 2, err: /^flag provided but not defined: -nope\n/ })
  t.match(await run('lock', '-x'), { status: 2 })
  t.match(await run('reboot', 'now', 'core-02'), { status: 1, err: /unexpected argument "core-02"/ })
  t.match(await run('help', 'x'), { status: 1, out: 'Unrecognized command: x\n' })
  t.match(await run('set-max'), { status: 1, err: 'New maximum value must be set.\n' })
  for (const word of ['0', 'two', '1.5'])
    t.match(await run('set-max', word), { status: 1, err: /^Invalid maximum value: / }, word)
  const { out } = await run()
  for (const name of ['lock', 'reboot', 'retry', 'send-need-reboot', 'set-max', 'status', 'unlock']) {
    t.match(out, new RegExp(`^   ${name} `, 'm'))
    t.match(await run('help', name), { status: 0, out: new RegExp(`locksmithctl ${name}`) })
  }
  for (const flag of ['-h', '--help']) t.equal((await run(flag)).out, out)
  t.match(await run('send-need-reboot'), { status: 0 })
  t.equal(state.signals, 1)
  const { traced } = await run('-endpoint', 'http://a,b:2', '--endpoint=https://c/', '-debug', 'status')
  t.strictSame(traced.settings.endpoints, ['http://a', 'http://b:2', 'https://c'])
  t.type(traced.trace, 'function')
  t.match(await run('-endpoint', 'ftp://a', 'status'), { status: 1, err: /is not an http or https URL/ })
  t.match(await run('-etcd-certfile', 'c', 'status'), { status: 1, err: /belong together/ })
})
