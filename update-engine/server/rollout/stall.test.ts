import t from 'tap'
import { Scene } from '../../../test/lib/update/scene.ts'
import { eventOf } from '../../omaha/events.ts'

const HOUR = 60
const DAY = 24 * HOUR
const AT_ONCE = { stages: [{ permyriad: 10_000, soakMinutes: 0 }] }
const FORBIDDEN = eventOf('failed', { errorCode: 2403, reason: 'the mirror answered 403' })
const stall = scene => scene.server.rollout.stall

t.test('the turn of a retired machine passes on after two hours', t => {
  for (const isOffered of [false, true]) {
    const scene = new Scene(5)
    const first = scene.target()
    if (isOffered) t.equal(scene.check(first), '1.1.0')
    scene.says.delete(first)
    scene.pass(115)
    t.equal(scene.told('offered').length, Number(isOffered))
    scene.pass(25)
    t.equal(scene.tally.underWay, 1, 'one other machine goes first')
    t.equal(scene.machine(first).state, 'waiting')
    t.strictSame(scene.told('stalled'), [])
  }
  t.end()
})

t.test('a machine that lost its turn during a slow download still counts when it fails', t => {
  const scene = new Scene(3)
  const first = scene.target()
  scene.check(first)
  scene.tell(first, eventOf('downloading'))
  scene.says.delete(first)
  scene.pass(7 * HOUR)
  t.equal(scene.machine(first).state, 'waiting')
  scene.check(first, { bootId: 'second' }, [eventOf('failed', { errorCode: 44 })])
  t.equal(scene.server.rollout.state, 'halted')
  t.end()
})

t.test('trouble that lasts is told once, also across a restart, and so is its end', t => {
  const scene = new Scene(5)
  const first = scene.target()
  scene.trouble.set(first, FORBIDDEN)
  scene.pass(HOUR)
  t.equal(stall(scene), undefined, 'one failed attempt is not a stall')
  scene.pass(DAY)
  scene.server.start()
  scene.pass(DAY)
  t.strictSame(scene.told('stalled'), [
    `the roll-out of 1.1.0 is stalled: ${first} has trouble updating to 1.1.0 (2403): the mirror answered 403`,
  ])
  t.equal(scene.told('interrupted').length, 1)
  t.match(scene.server.rollout, { state: 'running', stall: { cause: 'trouble' } })
  scene.trouble.clear()
  scene.install(first)
  scene.pass(5)
  t.strictSame(scene.told('moving'), ['the roll-out of 1.1.0 is no longer stalled'])
  t.equal(stall(scene), undefined)
  t.end()
})

t.test('a proved version goes on past a machine with trouble, and is not done without it', t => {
  const scene = new Scene(2)
  const first = scene.target()
  const other = first === 'm0' ? 'm1' : 'm0'
  scene.trouble.set(first, FORBIDDEN)
  scene.check(first)
  scene.check(other, { isOnDemand: true })
  scene.install(other)
  scene.restart(other)
  scene.pass(8 * HOUR)
  t.match(scene.server.rollout, { state: 'running', stage: 2, stall: { cause: 'trouble' } })
  scene.server.fleet.remove([first], 'anna', scene.now)
  scene.says.delete(first)
  scene.pass(5)
  t.equal(scene.server.rollout.state, 'done')
  t.equal(stall(scene), undefined)
  t.end()
})

t.test('a restart that does not come, and an offer that is not taken', t => {
  const scene = new Scene(3)
  const first = scene.target()
  scene.install(first)
  scene.pass(23 * HOUR)
  t.equal(stall(scene), undefined)
  scene.pass(2 * DAY)
  t.strictSame(scene.told('stalled'), [
    `the roll-out of 1.1.0 is stalled: 1.1.0 has waited for over 24 hours for the restart of ${first}`,
  ])
  const deaf = new Scene(7, AT_ONCE)
  deaf.target()
  deaf.pass(25 * HOUR)
  t.match(stall(deaf), { cause: 'slow', text: /is still not installed on (m\d, ){4}m\d and 2 more$/ })
  t.end()
})

t.test('pinned machines and those that left hold up nobody, unless there are no others', t => {
  const scene = new Scene(3)
  scene.check('m0', { pin: '1.0.' })
  scene.check('m1', { left: ['1.1.0'] })
  t.equal(scene.target(), 'm2')
  t.match(scene.machine('m0'), { state: 'waiting', reason: { code: 'pinned' } })
  t.match(scene.machine('m1'), { state: 'waiting', reason: { code: 'left' } })
  t.equal(scene.check('m2', { pin: '1.1.1' }), 'pinned')
  scene.pass(5)
  t.match(stall(scene), {
    cause: 'blocked',
    text: /^m0, m1, m2 cannot update to 1\.1\.0; m0: it is pinned to 1\.0\./,
  })
  scene.check('m1', { left: [] })
  scene.pass(5)
  t.equal(scene.told('moving').length, 1)
  scene.install('m1')
  scene.restart('m1')
  scene.pass(6 * HOUR)
  t.equal(scene.server.rollout.state, 'done')
  t.equal(scene.told('stalled').length, 1)
  t.end()
})

t.test('a roll-out that nobody needs is done, but not while machines are only off', t => {
  const scene = new Scene(3)
  scene.restart('m0', '1.1.0')
  scene.restart('m1', '1.2.0')
  scene.says.delete('m2')
  scene.pass(3 * HOUR)
  scene.target()
  scene.pass(3 * HOUR)
  t.match(scene.server.rollout, { stage: 0, stall: { cause: 'no-machines', text: /with m2$/ } })
  scene.pass(DAY)
  t.strictSame(scene.told('done'), ['all eligible machines already run version 1.1.0 or later'])
  t.equal(scene.server.fleet.count('stable').census.retired, 1)
  t.equal(scene.check('m2'), '1.1.0', 'one that comes back gets it')
  t.end()
})

t.test('a prepared group keeps its stages for its first machines', t => {
  const scene = new Scene(0)
  scene.target()
  scene.pass(DAY)
  t.strictSame(scene.told('stalled'), ['the roll-out of 1.1.0 is stalled: the group has no machines yet'])
  const answers = ['m0', 'm1', 'm2'].map(id => scene.check(id))
  t.strictSame(answers, ['1.1.0', 'stage', 'stage'])
  t.end()
})

t.test('a version that cannot be given out is withdrawn, and no stage passes meanwhile', t => {
  const scene = new Scene(2)
  const first = scene.target()
  scene.install(first)
  scene.obstacle = 'channel stable revokes 1.1.0'
  t.equal(scene.check(first), 'unavailable')
  scene.restart(first)
  scene.pass(DAY)
  t.match(scene.server.rollout, { stage: 0, stall: { cause: 'unavailable', text: scene.obstacle } })
  t.end()
})

t.test('a closed window and a rate limit are not stalls', t => {
  const window = { days: [0], from: '01:00', to: '02:00', timeZone: 'UTC' }
  const closed = new Scene(2, { window })
  closed.target()
  closed.pass(3 * DAY)
  const limited = new Scene(2, { ...AT_ONCE, periodLimit: { machines: 1, minutes: 7 * DAY } })
  limited.target()
  limited.install('m0')
  limited.restart('m0')
  limited.pass(3 * DAY)
  t.strictSame(
    [closed.machine('m1').reason.code, limited.machine('m1').reason.code],
    ['window', 'period-limit'],
  )
  t.strictSame([...closed.told('stalled'), ...limited.told('stalled')], [])
  t.end()
})

t.test('after Resume, another machine goes first in place of the one that failed', t => {
  const scene = new Scene(4)
  const first = scene.target()
  scene.install(first)
  scene.restart(first, '1.0.0', [eventOf('failed', { errorCode: 44 })])
  scene.server.command({ action: 'resume' })
  const second = scene.tally.first
  t.not(second, first)
  scene.server.fleet.remove([first], 'anna', scene.now)
  scene.install(second)
  scene.restart(second, '1.0.0', [eventOf('failed', { errorCode: 44 })])
  t.equal(scene.told('halted').length, 2, 'the excuse went with the removed machine')
  t.end()
})

t.test('a server that nobody reaches says so, and blames no version', t => {
  const scene = new Scene(8)
  const first = scene.target()
  scene.install(first)
  const says = [...scene.says]
  scene.says.clear()
  scene.pass(5 * HOUR)
  scene.server.start()
  scene.pass(2 * DAY)
  t.strictSame(scene.told('stalled'), [
    'the roll-out of 1.1.0 is stalled: no machine of the group has checked in since 2026-12-21T00:00Z',
  ])
  t.strictSame([...scene.told('moving'), ...scene.told('halted')], [])
  for (const [id, said] of says.filter(([id]) => id !== first)) scene.check(id, said)
  scene.pass(55)
  t.equal(scene.machine(first).state, 'installed', 'it gets a round to check in')
  scene.pass(HOUR)
  t.equal(scene.server.rollout.state, 'halted', 'and is silent when only the others do')
  t.end()
})

t.test('a short outage that others felt too makes no machine silent', t => {
  const scene = new Scene(12)
  const first = scene.target()
  scene.install(first)
  const missing = [first, first === 'm0' ? 'm1' : 'm0'].map(id => [id, scene.says.get(id)])
  for (const [id] of missing) scene.says.delete(id)
  const heard = missing.some(([id]) => id === 'm5') ? 'm6' : 'm5'
  scene.pass(70)
  scene.check(heard)
  scene.pass(10)
  for (const [id, said] of missing) scene.says.set(id, said)
  scene.pass(3 * HOUR)
  t.strictSame(scene.told('silent'), [])
  t.end()
})

t.test("a step of the server's clock neither ends a roll-out nor makes it wait", t => {
  for (const days of [30, -30]) {
    const scene = new Scene(2, AT_ONCE)
    scene.pass(2 * HOUR)
    scene.target()
    scene.install('m0')
    scene.restart('m0')
    scene.trouble.set('m1', FORBIDDEN)
    if (days < 0) scene.check('m1')
    scene.server.offsetMs = days * DAY * 60_000
    scene.pass(3 * HOUR)
    t.match(scene.server.rollout, { state: 'running', stall: { cause: 'trouble' } }, `${days} days`)
  }
  t.end()
})
