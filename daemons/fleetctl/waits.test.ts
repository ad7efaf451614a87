import t from 'tap'
import type { TargetState } from '#lib/fleet/model.ts'
import type { UnitBody, UnitStateBody } from '#lib/fleet/shapes.ts'
import type { Client } from './client.ts'
import type { Io } from './io.ts'
import { lookAtState, lookAtSystemd } from './looks.ts'
import { type Late, waitAll } from './waits.ts'

/** A cluster that changes as time goes on, and what a wait for it printed. */
interface Played {
  late: Late[]
  out: string
  err: string
  seconds: number
  /** `asked` counts the requests. */
  asked: number
}

interface Scene {
  units: UnitBody[]
  states: UnitStateBody[]
}

const ID = 'a'.repeat(32)
const at = (name: string, more: Partial<UnitBody> = {}): UnitBody => ({
  name,
  desiredState: 'launched',
  ...more,
})
const state = (name: string, active: string, sub: string, load = 'loaded'): UnitStateBody => ({
  name,
  machineID: ID,
  systemdLoadState: load,
  systemdActiveState: active,
  systemdSubState: sub,
})

/** Waits for units of a scene that depends on the seconds gone by. */
async function play(
  scene: (seconds: number) => Scene,
  names: string[],
  options: { attempts?: number; wanted?: TargetState; isSystemd?: boolean; hadFailed?: boolean } = {},
): Promise<Played> {
  const { attempts = 0, wanted = 'launched' } = options
  let now = 0
  const played: Played = { late: [], out: '', err: '', seconds: 0, asked: 0 }
  const seen = (): Scene => {
    played.asked++
    return scene(now / 1000)
  }
  const client = {
    units: async () => seen().units,
    states: async (name?: string) => seen().states.filter(one => name === undefined || one.name === name),
    unit: async (name: string) => seen().units.find(one => one.name === name),
    machines: async () => [{ id: ID, primaryIP: '10.0.0.1' }],
  } as Partial<Client> as Client
  const io = {
    now: () => now,
    sleep: async (ms: number) => {
      now += ms
    },
    out: (text: string) => {
      played.out += text
    },
    err: (text: string) => {
      played.err += text
    },
  } as Partial<Io> as Io
  const { hadFailed } = options
  played.late = await waitAll({ io, client, attempts }, names, (view, name, waitedMs) => {
    if (options.isSystemd !== true) return lookAtState(view, name, wanted)
    const expected = hadFailed === undefined ? {} : { hadFailed, waitedMs }
    return lookAtSystemd(name, view.states(name), { isLaunched: true, ...expected })
  })
  played.seconds = now / 1000
  return played
}

const outcome = ({ late, seconds }: Played) => ({ late, seconds })

t.test('a unit that reaches its state is reported', async t => {
  const scene = (s: number): Scene => ({
    units: [at('u', s < 3 ? {} : { machineID: ID, currentState: 'launched' })],
    states: [],
  })
  const played = await play(scene, ['u'])
  t.strictSame(outcome(played), { late: [], seconds: 3 })
  t.equal(played.out, 'Unit u launched on aaaaaaaa.../10.0.0.1\n')
  const short = await play(scene, ['u'], { attempts: 1 })
  t.strictSame(short.late, [{ name: 'u', why: '' }], 'one attempt is two seconds')
  t.equal(short.seconds, 2)
})

t.test('a start that will never be ends with the truth', async t => {
  const placed = { machineID: ID, currentState: 'loaded' } as const
  const cases: [what: string, scene: Scene, why: RegExp, seconds: number][] = [
    [
      'nobody places it',
      { units: [at('u')], states: [] },
      /^Unit u was not scheduled, and no engine has given a reason$/,
      60,
    ],
    [
      'nobody can run it',
      { units: [at('u', { reason: 'no machine can run it' })], states: [] },
      /^Unit u cannot be placed: no machine can run it$/,
      60,
    ],
    [
      'its machine is silent',
      { units: [at('u', placed)], states: [] },
      /^Unit u is not launched: its machine aaaaaaaa\.\.\. does not react$/,
      60,
    ],
    ['it is gone', { units: [], states: [] }, /^Unit u does not exist$/, 0],
    [
      'somebody has stopped it',
      { units: [at('u', { ...placed, desiredState: 'loaded' })], states: [] },
      /^Unit u will not be launched: its desired state was changed to loaded$/,
      0,
    ],
    [
      'it has failed before it was said to be launched',
      { units: [at('u', placed)], states: [state('u', 'failed', 'failed')] },
      /^Unit u has failed; see: fleetctl journal u$/,
      0,
    ],
  ]
  for (const [what, scene, why, seconds] of cases) {
    const played = await play(() => scene, ['u'])
    t.match(played.late[0]?.why, why, what)
    t.equal(played.seconds, seconds, what)
  }
  const left = {
    units: [at('u', { machineID: ID, currentState: 'inactive', desiredState: 'inactive' })],
    states: [],
  }
  t.match((await play(() => left, ['u'], { wanted: 'inactive' })).late[0], {
    why: 'Unit u is still on its machine aaaaaaaa...: no engine has unscheduled it',
  })
  const told = await play(() => ({ units: [at('u', { reason: 'no room' })], states: [] }), ['u'])
  t.equal(told.err, 'Unit u cannot be placed: no room\n', 'once, and at once')
})

t.test('what systemd says is believed', async t => {
  const cases: [what: string, states: UnitStateBody[], why: RegExp, seconds: number][] = [
    ['it has failed', [state('u', 'failed', 'failed')], /^Unit u has failed; see: fleetctl journal u$/, 0],
    [
      'it fails again and again',
      [state('u', 'activating', 'auto-restart')],
      /^Unit u keeps failing and restarting; see: fleetctl journal u$/,
      60,
    ],
    [
      'there is no such program',
      [state('u', 'inactive', 'dead', 'bad-setting')],
      /^Unit u cannot run: systemd says that it is bad-setting$/,
      60,
    ],
    ['nobody tells of it', [], /^no machine reports unit u$/, 60],
  ]
  for (const [what, states, why, seconds] of cases) {
    const played = await play(() => ({ units: [], states }), ['u'], { isSystemd: true })
    t.match(played.late[0]?.why, why, what)
    t.equal(played.seconds, seconds, what)
  }
  const slow = (s: number): Scene => ({
    units: [],
    states: [s < 300 ? state('u', 'activating', 'start') : state('u', 'active', 'running')],
  })
  t.strictSame(
    outcome(await play(slow, ['u'], { isSystemd: true })),
    { late: [], seconds: 300 },
    'slow is not wrong',
  )
  const oneshot = { units: [], states: [state('u', 'inactive', 'dead')] }
  t.strictSame(
    outcome(await play(() => oneshot, ['u'], { isSystemd: true })),
    { late: [], seconds: 0 },
    'done is done',
  )
})

t.test('an agent that does not say what it had done is believed when time has passed', async t => {
  const wait = async (states: (s: number) => UnitStateBody[], hadFailed: boolean): Promise<Played> =>
    await play(s => ({ units: [], states: states(s) }), ['u'], { isSystemd: true, hadFailed })
  const ended = await wait(() => [state('u', 'inactive', 'dead')], false)
  t.strictSame(outcome(ended), { late: [], seconds: 10 }, 'it has run to its end, or was not started yet')
  const late = await wait(s => [state('u', s < 4 ? 'inactive' : 'active', '')], false)
  t.strictSame(outcome(late), { late: [], seconds: 4 })
  const again = await wait(s => [state('u', s < 4 ? 'failed' : 'active', '')], true)
  t.strictSame(outcome(again), { late: [], seconds: 4 }, 'a failure from before the start')
  t.match(
    await wait(() => [state('u', 'failed', '')], false),
    { late: [{ name: 'u' }], seconds: 0 },
    'a new one',
  )
})

t.test('a state from before the start does not end the wait', async t => {
  for (const [before, after, why] of [
    ['inactive', 'inactive', undefined],
    ['failed', 'active', undefined],
    ['active', 'active', undefined],
    ['inactive', 'failed', 'Unit u has failed; see: fleetctl journal u'],
  ] as const) {
    const scene = (s: number): Scene => {
      if (s < 3) return { units: [], states: [{ ...state('u', before, ''), agentState: 'loaded' }] }
      const now = s < 6 ? 'activating' : after
      return { units: [], states: [{ ...state('u', now, ''), agentState: 'launched' }] }
    }
    const { late, seconds } = await play(scene, ['u'], { isSystemd: true })
    t.equal(late[0]?.why, why, `${before}, then ${after}`)
    t.equal(seconds, 6, `${before}, then ${after}`)
  }
  const never = { units: [], states: [{ ...state('u', 'inactive', 'dead'), agentState: 'loaded' as const }] }
  const played = await play(() => never, ['u'], { isSystemd: true })
  t.equal(played.late[0]?.why, 'Unit u has not been started on its machine')
  t.equal(played.seconds, 60)
})

t.test('thousands of units cost one look, and each has its own end', async t => {
  const names = Array.from({ length: 10_000 }, (_, n) => `u@${n}`)
  const scene = {
    units: names.map(name => at(name, name === 'u@7' ? {} : { machineID: ID, currentState: 'launched' })),
    states: [],
  }
  const began = process.cpuUsage()
  const played = await play(() => scene, names, { attempts: 1 })
  t.strictSame(played.late, [{ name: 'u@7', why: '' }])
  t.equal(played.out.split('\n').length, 10_000)
  t.equal(played.asked, 2 + 2 * 8, 'one look at all of them, then at the one that is left')
  // Measure CPU time, because other processes may delay this one.
  t.ok(process.cpuUsage(began).user < 2_000_000)
})
