// DNS that follows three machines through a partition, and through the death of an app's home and its failover.

import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { failuresOf } from '../../apps/lib/dns/visitor.ts'
import { patience } from '../../lib/pace.ts'
import { MACHINES } from '../apps/lab.ts'
import { backUp, runInOrder, untilBackups } from '../backups/steps.ts'
import { Site } from './site.ts'
import { ADDRESSES, appFile, HELLO, LOOK_MS, openZone } from './zone.ts'

const NOTES = 'notes.example.com'
const HOME = 'core-02'
const OUT_MS_MAX = patience(90_000)
const TTL_MS = 60_000
const LIVING = [ADDRESSES[0], ADDRESSES[2]]
const seconds = ms => `${Math.round(ms / 1000)} s`

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab } = site
  const { mock, deployHello, untilServed, visitorOf } = await openZone(t, site)
  /** The worst case is that the machine which fails is the one that looks after DNS. */
  const giveLease = async machine => {
    await lab.script(machine, 'etcdctl set --ttl 30 /_orlop/lease/dns $(cat /etc/machine-id); sleep 40')
    const [holder, id] = (
      await lab.script(machine, 'etcdctl get /_orlop/lease/dns; cat /etc/machine-id')
    ).split('\n')
    return holder === id
  }

  const deployNotes = async t => {
    await lab.write({ 'notes/compose.yaml': appFile('exec httpd -f -h /data', { volumes: ['data:/data'] }) })
    t.match(await lab.shown('backups', '--on', 'core-03'), /^0 /)
    const home = ['--home', HOME, '--route', `http://${NOTES}=web:80`]
    t.match(await lab.shown('deploy', '--yes', 'notes/compose.yaml', ...home), /^0 /)
    await lab.said('exec', 'notes', 'web', 'sh', '-c', 'echo precious > /data/index.html')
    await backUp(lab, 'notes')
    t.match(await lab.shown('backups', 'notes', '--failover', '3m'), /^0 /)
    await untilServed(NOTES, ADDRESSES)
    await untilBackups(lab, 'notes', 'the first test', ({ test }) => test)
  }

  await runInOrder(t, {
    async 'the names get the addresses'(t) {
      await deployHello(t, ['backup'])
      await deployNotes(t)
    },
    async 'in a partition only the side with the quorum writes'(t) {
      t.ok(await giveLease('core-01'))
      const first = mock.changes.length
      await lab.orlop.shown('network', 'partition', 'core-01', '--', HOME, 'core-03')
      for (const name of [HELLO, NOTES]) await untilServed(name, ADDRESSES.slice(1))
      await pause(30_000)
      await lab.orlop.shown('network', 'heal')
      for (const name of [HELLO, NOTES]) await untilServed(name, ADDRESSES)
      t.strictSame([...new Set(mock.changes.slice(first).map(({ value }) => value))], [ADDRESSES[0]])
    },
    async 'the home dies: it leaves the zone, and both apps are served again'(t) {
      await lab.until('notes', 'its failover', ({ failover }) => failover?.state === 'ready')
      await lab.untilReady('hello')
      t.ok(await giveLease(HOME))
      // The proxies hold requests while `notes` is away, and then send all at once. busybox queues only nine connections.
      const visitors = {
        hello: visitorOf(t, HELLO, 'hello\n'),
        notes: visitorOf(t, NOTES, 'precious\n', 15_000),
      }
      await site.until('the first answer', async () => visitors.notes.ended.length > 0, LOOK_MS)
      t.strictSame(failuresOf(visitors.notes.ended), [])
      await lab.orlop.shown('halt', '--force', HOME)
      const diedAt = Date.now()
      await untilServed(NOTES, LIVING)
      const outMs = Date.now() - diedAt
      t.ok(
        outMs <= OUT_MS_MAX,
        `it is out of the zone after ${seconds(outMs)}, of ${seconds(OUT_MS_MAX)} at most`,
      )
      for (const [name, visitor] of Object.entries(visitors)) {
        const isServedAt = living =>
          visitor.ended.some(
            ({ at, address, status }) => at > diedAt + outMs + TTL_MS && address === living && status === 200,
          )
        await site.until(`${name} at both addresses`, async () => LIVING.every(isServedAt), LOOK_MS)
        t.comment(`${name} is served at both addresses ${seconds(Date.now() - diedAt)} after the death`)
      }
      const [backAt, eager] = [Date.now(), visitorOf(t, NOTES, 'precious\n')]
      await site.until('a minute of requests', async () => eager.ended.length >= 60, LOOK_MS)
      const all = await Promise.all([visitors.hello, visitors.notes, eager].map(visitor => visitor.end()))
      const later = all.flat().filter(({ at }) => at >= backAt)
      t.strictSame(failuresOf(later), [], `none of ${later.length} later requests has failed`)
      const lastAt = Math.max(diedAt, ...all[0].flatMap(({ at, status }) => (status === 200 ? [] : at)))
      t.comment(`hello: the last request that failed began ${seconds(lastAt - diedAt)} after the death`)
      await site.journal('core-03', 'appd')
      t.match(await lab.shown('dns'), /notes.example.com +203.0.113.11, 203.0.113.13 /)
    },
  })
})
