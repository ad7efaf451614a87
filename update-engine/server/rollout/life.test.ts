import t from 'tap'
import { Scene } from '../../../test/lib/update/scene.ts'
import { eventOf } from '../../omaha/events.ts'
import { readCommand } from './command.ts'
import { Fleet } from './fleet.ts'
import { DEFAULT_POLICY } from './model.ts'

const AT_ONCE = { stages: [{ permyriad: 10_000, soakMinutes: 0 }] }
const CANCELLED = eventOf('failed', { errorCode: 9, isCancelled: true })
const failure = (errorCode, more) => eventOf('failed', { errorCode, reason: 'the cause', ...more })

t.test('trouble keeps the turn and names the cause; a failure of the version halts', t => {
  for (const code of [2, 9, 10, 14, 34, 37, 1103, 1114, 1118, 1119, 2403]) {
    const scene = new Scene(3)
    const first = scene.target()
    scene.check(first)
    scene.tell(first, failure(code))
    const { reason, failed } = scene.machine(first)
    t.strictSame([failed, reason.code, scene.check(first)], [[], 'interrupted', '1.1.0'], `${code}`)
    t.ok(reason.text.endsWith(`1.1.0 (${code}): the cause`))
  }
  for (const code of [44, 1110, 1113, 18]) {
    const scene = new Scene(3)
    const first = scene.target()
    scene.check(first)
    scene.tell(first, failure(code))
    t.equal(scene.check(first), 'halted', `${code}`)
  }
  t.end()
})

t.test('the fallback of another version is not held against the one on offer', t => {
  const scene = new Scene(1)
  scene.target('1.2.0')
  scene.check('m0')
  t.equal(scene.restart('m0', '1.0.0', [failure(44, { nextVersion: '1.1.0' })]), '1.2.0')
  t.strictSame(scene.told('failed'), ['reported failure 44 with 1.1.0: the cause'])
  t.end()
})

t.test('a full disk after the restart is trouble, not a restart that is missing', t => {
  const scene = new Scene(1)
  scene.target()
  scene.check('m0')
  scene.tell('m0', eventOf('installed'))
  scene.tell('m0', failure(2403))
  t.equal(scene.machine('m0').state, 'installed', 'an older agent still starts it')
  scene.says.set('m0', { bootId: 'second' })
  scene.tell('m0', failure(1119))
  t.match(scene.machine('m0'), { state: 'offered', reason: { text: /1119/ } })
  t.end()
})

t.test('a pause or halt reaches a waiting machine, which gets its turn again', t => {
  for (const [action, code] of [
    ['pause', 'paused'],
    ['halt', 'halted'],
  ])
    for (const isTold of [true, false]) {
      const scene = new Scene(30)
      const first = scene.target()
      scene.install(first)
      scene.server.command({ action })
      t.equal(scene.check(first), code)
      t.equal(scene.machine(first).state, 'installed', 'the answer may be lost')
      scene.check(first, { waiting: undefined }, isTold ? [CANCELLED] : [])
      t.match(scene.machine(first), { state: 'waiting', reason: { code } })
      t.strictSame([scene.tally.underWay, scene.tally.failed], [0, 0])
      scene.server.start()
      scene.server.command({ action: 'resume' })
      t.equal(scene.check(first), '1.1.0')
    }
  t.end()
})

t.test(
  'window and limits take no waiting update back, even from a machine that the server has forgotten',
  t => {
    const scene = new Scene(2, AT_ONCE)
    scene.target()
    scene.install('m0')
    const { fleet } = scene.server
    const window = { days: [0], from: '01:00', to: '02:00', timeZone: 'UTC' }
    fleet.setPolicy(fleet.groups.get('stable'), { ...DEFAULT_POLICY, window, concurrentMax: 1 }, 'anna')
    t.equal(fleet.remove(['m0', 'm0', 'nobody'], 'anna', scene.now), 1)
    t.strictSame(scene.told('removed'), ['anna removed m0'])
    t.strictSame([scene.check('m0'), scene.check('m1')], ['1.1.0', 'window'])
    t.equal(scene.machine('m0').state, 'installed')
    t.end()
  },
)

t.test('a machine that a person put back is no longer good', t => {
  const scene = new Scene(2)
  const first = scene.target()
  scene.install(first)
  scene.restart(first)
  t.equal(scene.tally.good, 1)
  scene.says.get(first).left = ['1.1.0']
  t.equal(scene.restart(first, '1.0.0'), 'left')
  t.strictSame([scene.tally.good, scene.tally.failed], [0, 0])
  scene.server.start()
  t.strictSame(scene.machine(first).left, ['1.1.0'])
  t.not(scene.tally.first, first)
  t.end()
})

t.test('a higher version, installed by hand, proves nothing', t => {
  const scene = new Scene(2)
  const first = scene.target()
  scene.check(first)
  t.equal(scene.restart(first, '1.5.0'), 'current')
  t.equal(scene.tally.good, 0)
  t.end()
})

t.test('the old version after a restart is a failure only on Flatcar, or when it repeats', t => {
  const scene = new Scene(1)
  scene.target()
  const again = () => {
    scene.check('m0')
    scene.tell('m0', eventOf('installed'))
    return scene.restart('m0', '1.0.0')
  }
  t.strictSame([again(), again(), again()], ['1.1.0', '1.1.0', 'halted'])
  t.equal(
    scene.told('interrupted')[0],
    'installed 1.1.0, and runs 1.0.0 after a restart, with no failure: the update was reset, or another machine has the ID m0',
  )
  t.strictSame(scene.told('failed'), ['installed 1.1.0, and runs 1.0.0 after a restart, 3 times in a row'])
  const { fleet } = scene.server
  const group = fleet.prepare('flatcar-stable', 'anna')
  fleet.change(group, { ...scene.server.rollout, state: 'running' }, { kind: 'began', text: '' }, scene.now)
  scene.check('f', { group: group.id })
  scene.tell('f', eventOf('installed'))
  t.equal(scene.restart('f', '1.0.0'), 'halted')
  t.end()
})

t.test('machines with one ID are named, halt nothing, and update last', t => {
  const scene = new Scene(2)
  const first = scene.target()
  const other = first === 'm0' ? 'm1' : 'm0'
  scene.install(first)
  scene.check('twin', { machineId: first, bootId: 'of the twin' })
  t.equal(scene.check(first), '1.1.0', 'what waits is kept')
  t.equal(scene.check('twin'), 'shared-id')
  scene.pass(5)
  scene.install(other)
  scene.restart(other)
  scene.pass(6 * 60)
  t.strictSame(scene.told('shared-id'), [
    `several machines have the machine ID ${first}, and update last; give each its own /etc/machine-id`,
  ])
  t.strictSame([scene.server.rollout.state, scene.check('twin')], ['done', '1.1.0'])
  scene.says.delete('twin')
  scene.pass(4 * 60)
  t.equal(scene.restart(first), 'current')
  t.equal(scene.machine(first).state, 'current', 'until the twin has its own')
  t.end()
})

t.test('a halt for silence ends when the machine turns out not to have restarted', t => {
  const halted = () => {
    const scene = new Scene(1)
    scene.target()
    scene.install('m0')
    const said = scene.says.get('m0')
    scene.says.clear()
    scene.pass(65)
    t.equal(scene.server.rollout.state, 'halted')
    scene.says.set('m0', said)
    scene.server.start()
    return scene
  }
  const [back, restarted, confirmed] = [halted(), halted(), halted()]
  t.equal(back.check('m0'), '1.1.0')
  t.match(back.told('resumed'), [/m0 was only unreachable/])
  t.equal(restarted.restart('m0'), 'halted', 'the version may have kept it away')
  confirmed.server.command({ action: 'halt' })
  t.equal(confirmed.check('m0'), 'halted', "a person's halt holds")
  t.end()
})

t.test('a machine that turns up does not end a halt that rests on another', t => {
  for (const isSilent of [true, false]) {
    const scene = new Scene(2, AT_ONCE)
    scene.target()
    for (const id of ['m0', 'm1']) scene.install(id)
    if (!isSilent) scene.restart('m0', '1.0.0', [failure(44)])
    const said = scene.says.get('m1')
    scene.says.clear()
    scene.pass(65)
    scene.server.fleet.remove(['m0'], 'anna', scene.now)
    t.equal(scene.check('m1', said), 'halted')
  }
  t.end()
})

t.test('a group goes back at once, to the version that most machines ran', t => {
  const scene = new Scene(4, AT_ONCE)
  scene.restart('m3', '0.9.0')
  t.throws(() => scene.server.command({ action: 'back' }), /ran before is not known; name it/)
  t.throws(() => scene.server.command({ action: 'back', version: '1.0.0' }), /no version above 1\.0\.0/)
  scene.target()
  for (const id of ['m0', 'm1', 'm2']) scene.install(id)
  for (const id of ['m0', 'm1']) scene.restart(id)
  scene.server.fleet.setPolicy(scene.server.fleet.groups.get('stable'), DEFAULT_POLICY, 'anna')
  scene.server.command(readCommand({ action: 'back', why: 'it is slow' }))
  scene.server.start()
  t.equal(scene.told('began').at(-1), 'anna began to roll the group back to 1.0.0: it is slow')
  t.equal(scene.check('m2'), 'current', 'an update that waits is withdrawn')
  scene.check('m2', { waiting: undefined }, [CANCELLED])
  t.equal(scene.machine('m2').state, 'current')
  for (const id of ['m0', 'm1', 'm3']) scene.install(id)
  const isBack = id => scene.machine(id).grant.isBack
  t.strictSame(['m0', 'm1', 'm3'].map(isBack), [true, true, undefined])
  t.equal(scene.tally.good, 0)
  for (const id of ['m0', 'm1', 'm3']) scene.restart(id)
  scene.pass(5)
  t.strictSame([scene.server.rollout.state, scene.tally.good], ['done', 3])
  t.end()
})

t.test('groups are prepared and removed', t => {
  const scene = new Scene(1)
  const { fleet } = scene.server
  t.throws(() => fleet.prepare('no blanks', 'anna'), /invalid group name/)
  t.throws(() => fleet.prepare('stable', 'anna'), /exists already/)
  t.throws(() => fleet.removeGroup('stable', 'anna'), /has machines/)
  for (let count = 1; count < 100; count++) fleet.prepare(`g${count}`, 'anna')
  t.throws(() => fleet.prepare('more', 'anna'), /at most 100 groups/)
  fleet.removeGroup('g1', 'anna')
  t.equal(scene.server.start().groups.size, 99)
  t.end()
})

t.test('machines that an earlier server failed for trouble get their turn back', t => {
  const texts = [
    'could not install 1.1.0 (1103): the channel has expired',
    'could not install 1.1.0 (14): ENOSPC',
    'was restarted into 1.1.0, and runs 1.0.0 again',
    'rolled back from 1.1.0 (44): containerd.service is not active',
    'could not install 1.1.0 (1113): it needs a newer boot loader',
  ]
  const who = { alias: '', group: 'stable', version: '1.0.0' }
  const machines = texts.map((text, number) => ({
    ...who,
    id: `m${number}`,
    state: 'failed',
    reason: { code: 'failed-before', text },
    grant: { version: '1.1.0', rollout: '1.1.0', at: 0 },
    failed: ['1.1.0'],
    lastFailure: { version: '1.1.0', text },
    firstSeen: 0,
    lastSeen: 0,
  }))
  const { stages } = DEFAULT_POLICY
  const times = { startedAt: 0, stageAt: 0, goodAt: 0 }
  const rollout = { ...times, version: '1.1.0', state: 'running', stages, stage: 0, excused: 5 }
  const fleet = new Fleet({ machine() {}, group() {}, news() {} })
  fleet.load([{ id: 'stable', policy: DEFAULT_POLICY, rollout }], machines, 1000)
  const ask = ({ id }) =>
    fleet.ask({ ...who, machineId: id, bootId: 'b', isCheck: true, isOnDemand: false, events: [] }, 2000)
  t.strictSame(
    machines.map(ask).map(({ offer, reason }) => offer ?? reason.code),
    ['1.1.0', '1.1.0', '1.1.0', 'failed-before', 'failed-before'],
  )
  fleet.tick(3000)
  t.equal(fleet.groups.get('stable').rollout.excused, 2)
  t.end()
})
