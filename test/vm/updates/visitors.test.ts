// A release goes through three machines, while visitors read and write through a load balancer.

import t from 'tap'
import { MACHINES } from '../apps/lab.ts'
import { Balancer } from './balancer.ts'
import { HELLO, READER, READER_TOKEN, Site } from './site.ts'
import { failuresOf, summaryOf, Traffic } from './traffic.ts'

const HOME = 'core-02'
/** The clocks of an emulated machine and of its host differ by up to this much. */
const SKEW_MS = 3_000

/** Returns when the database began to stop, and when it had passed again. */
async function absenceOfDatabase(site) {
  const text = await site.journal(HOME, 'reader.db.*')
  const timesOf = word =>
    [...text.matchAll(new RegExp(`^(\\S+) systemd\\S+ ${word} reader`, 'gm'))].map(([, time]) =>
      Date.parse(time),
    )
  const [stops, starts] = [timesOf('Stopping'), timesOf('Started')]
  return { counts: [stops.length, starts.length], from: stops[0] - SKEW_MS, to: starts[1] + SKEW_MS }
}

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab, cluster } = site
  await site.offer('0.2.0')
  await site.boot()
  const pebble = await cluster.authority()
  t.comment(await site.deployReader(HOME, pebble.url))
  t.comment(await site.deployHello())
  const serial = await cluster.served(`${READER}/healthcheck`)
  t.match(await lab.shown('drain', '--dry-run', HOME), /^0 .*stays\s+reader db\.1\s+its data is here/s)

  await t.test('a release goes through all of them', { timeout: 0 }, async t => {
    // All have the update before the first restarts, so only the lock keeps them apart.
    await site.setLock('lock')
    await Promise.all(MACHINES.map(machine => site.install(machine, '0.2.0')))
    await using balancer = await Balancer.start(cluster)
    const reads = new Traffic(balancer, { url: HELLO, eachMs: 1_000 })
    const writes = new Traffic(balancer, {
      url: `${READER}/v1/categories`,
      eachMs: 3_000,
      ca: pebble.root,
      headers: { 'x-auth-token': READER_TOKEN },
      bodyOf: number => JSON.stringify({ title: `row ${number}` }),
    })
    await site.setLock('unlock')
    // Asking a machine costs it more than the balancer's checks do.
    for (const turn of [1, 2, 3])
      await site.until(
        `turn ${turn}`,
        async () => balancer.changes.filter(({ down }) => down.length === 0).length >= turn,
      )
    for (const machine of MACHINES)
      t.match(await site.untilBack(machine, 2), { version: '0.2.0', boots: 2 }, machine)
    const [read, written] = [await reads.end(), await writes.end()]
    for (const machine of MACHINES) await site.journal(machine, 'locksmithd', 'orlop-trial', 'appd')

    t.strictSame(failuresOf(read), [], `the app without data: ${summaryOf(read)}`)
    t.equal(balancer.mostDown, 1, 'one machine at a time is out of service')
    const { counts, from, to } = await absenceOfDatabase(site)
    t.strictSame(
      counts,
      [1, 2],
      `the database restarts once, and is away for ${Math.round((to - from) / 1000)} s`,
    )
    site.note(failuresOf(written).join('\n'))
    const outside = written.filter(({ beganAt, endedAt }) => endedAt < from || beganAt > to)
    t.strictSame(failuresOf(outside), [], `reader fails only meanwhile: ${summaryOf(written)}`)
    const held = written.filter(
      ({ beganAt, status }) => beganAt > from + 2 * SKEW_MS && beganAt < to - 2 * SKEW_MS && status !== 201,
    )
    t.strictSame(
      held.filter(({ status, retryAfter }) => status !== 503 || retryAfter !== '30'),
      [],
      `${held.length} waited in vain, and got Retry-After`,
    )
    const rows = new Set((await site.sql('select title from categories')).split('\n'))
    const acknowledged = written.filter(({ status }) => status === 201).map(({ number }) => `row ${number}`)
    t.strictSame(
      acknowledged.filter(row => !rows.has(row)),
      [],
      `all ${acknowledged.length} acknowledged rows are there`,
    )
    t.ok(acknowledged.length > written.length / 2)
    t.strictSame([await cluster.served(`${READER}/healthcheck`), pebble.issued], [serial, 1])
  })

  await t.test('a power cut of all three, during a drain', { timeout: 0 }, async t => {
    const { services } = await lab.untilReady('hello')
    const { name } = services[0].instances[0].machine
    await lab.script(name, 'systemd-run --quiet locksmithctl reboot')
    await lab.until('hello', 'its spare', ({ services }) => services[0].instances.length === 2)
    t.match(await lab.shown('list-machines'), /orlop\.restarting=/)
    await lab.orlop.shown('halt', '--force')
    await lab.orlop.shown('up', ...lab.upFlags)
    for (const machine of MACHINES) await site.untilBack(machine, 3)
    for (const app of ['hello', 'reader'])
      await lab.until(app, 'its instances and no spare', ({ services }) =>
        services.every(one => one.ready === one.wanted && one.instances.length <= one.wanted),
      )
    t.equal(await cluster.served(`${READER}/healthcheck`), serial)
    for (const machine of MACHINES) {
      t.equal((await cluster.visit(HELLO, machine)).body, 'hello\n')
      t.equal((await cluster.visit('http://any/.well-known/orlop/health', machine)).body, 'ok')
    }
    t.notMatch(await lab.shown('list-machines'), /orlop\./, 'no machine is left drained')
    t.equal(await lab.script('core-01', 'locksmithctl status'), 'Available: 1\nMax: 1\n')
  })
})
