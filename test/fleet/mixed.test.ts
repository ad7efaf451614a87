// These tests share a cluster with daemons of the original. Features that those lack have a fallback, and a command
// never reports success for work that was not done.

import t from 'tap'
import { LiveFleet, type Result, until } from './lib/live.ts'

const UNIT = '[Service]\nExecStart=/bin/sleep 1000\n'
const GLOBAL = `${UNIT}\n[X-Fleet]\nGlobal=true\n`
const files = { 'g.service': GLOBAL, 'u.service': `${UNIT}\n[X-Fleet]\nMachineMetadata=own=no\n` }

const fleet = await LiveFleet.open()
t.teardown(() => fleet.close())
const ours = await fleet.add('a')
const original = await fleet.add('b', { own: 'no' }, { isOriginal: true })
const starts = (name: string): number[] =>
  [ours, original].map(({ systemd }) => systemd.starts.get(name) ?? 0)

for (const driver of ['API', 'etcd', 'original'] as const) {
  const run = (words: string, more: { programStatus?: number } = {}): Promise<Result> =>
    fleet.fleetctl(words.split(' '), { files, driver, ...more })

  t.test(`a global unit, by ${driver}`, async t => {
    const started = await run('start g.service')
    t.match(started, {
      status: 0,
      out: /Triggered global unit g\.service start\nUnit g\.service launched\n$/,
    })
    const before = starts('g.service')
    const next = (): number[] => before.map(count => count + 1)
    t.match(await run('restart g.service'), { status: 0, out: 'Unit g.service launched\n', err: '' })
    t.strictSame(starts('g.service'), next(), 'it was restarted on both')

    // The command does not wait for the unit to run again. It must wait for the stop, or no restart would happen.
    for (const [at, count] of starts('g.service').entries()) before[at] = count
    t.match(await run('restart --no-block g.service'), {
      status: 0,
      out: 'Triggered unit g.service restart\n',
    })
    await until(() => String(starts('g.service')) === String(next()))

    // A unit that cannot be stopped does not count as restarted.
    original.systemd.failing.add('stop g.service')
    const stuck = await run('restart --block-attempts=1 g.service')
    t.match(stuck, { status: 1, err: /timed out waiting for unit g\.service to stop\n$/ })
    original.systemd.failing.clear()
    await until(async () => (await run('list-unit-files --no-legend --fields=dstate')).out === 'launched\n')
    await until(
      () => original.systemd.running.includes('g.service') && ours.systemd.running.includes('g.service'),
    )
    t.match(await run('stop g.service'), { status: 0, err: 'Successfully stopped units [g.service].\n' })
    t.strictSame([...ours.systemd.running, ...original.systemd.running], [])
    t.match(await run('destroy g.service'), { status: 0 })
  })

  t.test(`one after the other, by ${driver}`, async t => {
    t.match(await run('start g.service'), { status: 0 })
    const rolled = await run('restart --rolling g.service')
    t.match(rolled, { status: 0, out: /launched on aaaaaaaa.*\n.*launched on bbbbbbbb/ })
    // The original's API does not show which daemons support restart requests.
    t.equal(rolled.ran.length, driver === 'original' ? 2 : 1, 'systemd of the original is asked by SSH')
    t.match(rolled.ran.at(-1), / core@10\.0\.0\.2 -- sudo systemctl restart g\.service$/)
    t.match(await run('restart --rolling g.service', { programStatus: 255 }), {
      status: 1,
      err: /^Unit g\.service was not restarted on machine [ab]{8}\.\.\.: .* SSH exited with status 255\n$/,
    })
    t.match(await run('destroy g.service'), { status: 0 })
  })

  t.test(`a unit on a machine of the original, by ${driver}`, async t => {
    t.match(await run('start u.service'), { status: 0, out: /launched on bbbbbbbb/ })
    const [, before] = starts('u.service')
    t.match(await run('restart u.service'), { status: 0, out: /launched on bbbbbbbb/, err: '' })
    t.equal(starts('u.service')[1], before! + 1)
    t.match((await run('status u')).ran, [/ core@10\.0\.0\.2 -- systemctl status --no-pager -l u\.service$/])
    t.match((await run('journal u')).ran, [/ core@10\.0\.0\.2 -- journalctl --unit u\.service /])
    t.match(await run('why u'), {
      status: 0,
      out: /^Unit u\.service: it is on machine b{32}\n.*\naaaaaaaa\S+\tlacks the metadata own=no\nbbbbbbbb\S+\tcan run it\n$/,
    })
    t.match(await run('why none'), { status: 1, err: 'Unit none.service does not exist.\n' })
    t.match(await run('destroy u'), { status: 0 })
  })
}

t.test('nobody tells of events', async t => {
  t.match(await fleet.fleetctl(['events'], { driver: 'original' }), { status: 1, err: /--driver=etcd/ })
})
