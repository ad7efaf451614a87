import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { PlannedRestart } from '../../daemons/apps/restart/restart.ts'
import { VirtualClock } from '../fleet/lib/clock.ts'
import { DB, revision, Scene } from '../lib/apps/scene.ts'

const MINUTE_MS = 60_000

/** The machine m is the home of an app. An act that is in `failing` fails once. */
function machine(t) {
  const [scene, clock, acts, failing, away] = [new Scene(), new VirtualClock(), [], new Set(), new Set()]
  scene.deploy(revision(1, { db: DB, web: {} }))
  scene.setMachine('n')
  const act = async text => {
    await clock.sleep(10)
    if (failing.delete(text.split(' ')[0])) throw new UserError('no answer')
    acts.push(text)
  }
  const values = new Map()
  const restart = new PlannedRestart({
    machineId: 'm',
    boot: 'first',
    store: { apps: () => (away.has('etcd') ? undefined : new Map([['shop', scene.app]])) },
    fleet: {
      view: () => (away.has('fleet') ? undefined : scene.view),
      async setMetadata(id, key, value) {
        await act(`${value === undefined ? 'unmark' : 'mark'} ${id}`)
        scene.setMachine(id, value === undefined ? {} : { [key]: value })
      },
    },
    absences: {
      values,
      async write(id, text, { ttlSeconds }) {
        values.set(id, JSON.parse(text).services)
        await act(`hold ${values.get(id)} of ${id} for ${ttlSeconds} s`)
      },
      remove: id => act(`release ${id}`).then(() => values.delete(id)),
    },
    proxy: { stop: () => act('stop'), resume: () => acts.push('resume') },
    clock,
    log: () => {},
  })
  const ending = new AbortController()
  t.teardown(() => ending.abort())
  void restart.run(ending.signal)
  const pass = async (ms = 10_000) => {
    await clock.advance(ms)
    return acts.splice(0).join(', ')
  }
  /** Returns the result of a call, or its error's message. */
  const ask = async call => {
    const answer = call.catch(error => error.message)
    await clock.advance(3_000)
    return await answer
  }
  return { scene, clock, restart, failing, away, pass, ask }
}

t.test(
  'a machine counts as drained only when it is marked, and its instances are known to be elsewhere',
  async t => {
    const { scene, restart, failing, away, pass, ask } = machine(t)
    failing.add('mark')
    t.equal(await ask(restart.drain()), 'no answer')
    t.strictSame(await ask(restart.drain()), ['shop.web'])
    for (const part of ['etcd', 'fleet']) {
      away.add(part)
      t.equal(await ask(restart.drain()), 'etcd does not answer')
      t.throws(() => restart.work(), /etcd does not answer/)
      away.clear()
    }
    scene.place = () => 'n'
    scene.fate = name => (name.includes('@1') ? 'starting' : 'passed')
    t.equal(scene.settle(), '+web.r1@2 -web.r1@1 +web.r1@1')
    t.strictSame(await ask(restart.drain()), ['shop.web'], 'it remembers that the service was healthy')
    scene.report('shop.web.r1@1.service', 'passed')
    t.strictSame(await ask(restart.drain()), [])
    t.equal(await pass(), 'mark m')
    t.strictSame(scene.view.machines.get('m').metadata, { 'orlop.restarting': 'first' }, 'for this boot only')
  },
)

t.test('a job on the machine is named, and asking for it drains nothing', async t => {
  const { scene, restart, pass } = machine(t)
  t.strictSame(restart.work(), [])
  scene.fate = () => 'working'
  scene.deploy(revision(2, { db: { ...DB, since: 1 }, migrate: { kind: 'job' } }))
  t.strictSame([restart.work(), await pass()], [['the job shop.migrate'], ''])
})

t.test('the proxy stops before the others hold its requests, and they get time for that', async t => {
  const { restart, pass } = machine(t)
  let hasLeft = false
  void restart.leave().then(() => (hasLeft = true))
  t.strictSame([await pass(1_000), hasLeft], ['stop, mark m, hold shop.db of m for 1200 s', false])
  t.strictSame([await pass(MINUTE_MS), hasLeft], ['', true])
})

t.test('a step of leaving that fails is told, and the later ones are not taken', async t => {
  for (const [step, done] of [
    ['stop', ''],
    ['mark', 'stop'],
    ['hold', 'stop, mark m'],
  ]) {
    const { restart, failing, pass, ask } = machine(t)
    failing.add(step)
    t.strictSame([await ask(restart.leave()), await pass()], ['no answer', done])
  }
})

t.test('the proxy stops without etcd too, and a machine that is alone holds nothing', async t => {
  for (const [spoil, done] of [
    [({ away }) => away.add('etcd').add('fleet'), 'stop'],
    [({ scene }) => scene.view.machines.delete('n'), 'stop, mark m'],
    [({ scene }) => scene.report('shop.db.r1@1.service', 'failed'), 'stop, mark m'],
  ]) {
    const one = machine(t)
    spoil(one)
    t.strictSame([await one.ask(one.restart.leave()), await one.pass()], [undefined, done])
  }
})

t.test('a drain lasts while locksmith asks, and ends five minutes after its last question', async t => {
  const { restart, pass, ask } = machine(t)
  await ask(restart.drain())
  t.equal(await pass(4 * MINUTE_MS), 'mark m')
  await ask(restart.drain())
  t.equal(await pass(4 * MINUTE_MS), '')
  t.equal(await pass(2 * MINUTE_MS), 'resume, unmark m')
})

t.test('a restart that is called off is undone, and requests wait until the database has passed', async t => {
  const { scene, restart, failing, away, pass, ask } = machine(t)
  await ask(restart.leave())
  await pass()
  scene.report('shop.db.r1@1.service', 'starting')
  away.add('etcd')
  restart.stay()
  t.equal(await pass(), 'resume')
  away.clear()
  failing.add('unmark').add('release')
  t.equal(await pass(MINUTE_MS), 'unmark m')
  scene.report('shop.db.r1@1.service', 'passed')
  t.equal(await pass(MINUTE_MS), 'release m')
})
