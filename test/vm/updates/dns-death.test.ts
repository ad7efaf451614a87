// DNS that follows three machines through a partition, and through the death of an app's home and its failover.

import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { failuresOf } from '../../apps/lib/dns/visitor.ts'
import { patience } from '../../lib/pace.ts'
import { MACHINES } from '../apps/lab.ts'
import { runInOrder } from '../backups/steps.ts'
import { Site } from './site.ts'
import { ADDRESSES, HELLO, HOME, LOOK_MS, NOTES, openZone } from './zone.ts'

const OUT_MS_MAX = patience(90_000)
const TTL_MS = 60_000
const seconds = ms => `${Math.round(ms / 1000)} s`

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab } = site
  const { mock, deploy, untilServed, visitorOf } = await openZone(t, site)
  /** The worst case is that the machine which fails is the one that looks after DNS. */
  const giveLease = async machine => {
    await lab.script(machine, 'etcdctl set --ttl 30 /_orlop/lease/dns $(cat /etc/machine-id); sleep 40')
    const [holder, id] = (
      await lab.script(machine, 'etcdctl get /_orlop/lease/dns; cat /etc/machine-id')
    ).split('\n')
    return holder === id
  }

  await runInOrder(t, {
    'the names get the addresses': t => deploy(t),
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
      const [hello, notes] = [visitorOf(t, HELLO, 'hello\n'), visitorOf(t, NOTES, 'precious\n')]
      await site.until('the first answers', async () => notes.ended.length > 5, LOOK_MS)
      t.strictSame(failuresOf(notes.ended), [])
      await lab.orlop.shown('halt', '--force', HOME)
      const diedAt = Date.now()
      await untilServed(NOTES, [ADDRESSES[0], ADDRESSES[2]])
      const outMs = Date.now() - diedAt
      t.ok(
        outMs <= OUT_MS_MAX,
        `it is out of the zone after ${seconds(outMs)}, of ${seconds(OUT_MS_MAX)} at most`,
      )
      const isBack = ({ ended }) =>
        ended.some(({ at, status }) => at > diedAt + outMs + TTL_MS && status === 200)
      await site.until('the failover', async () => isBack(notes) && isBack(hello), LOOK_MS)
      const backAt = Date.now()
      await pause(TTL_MS)
      for (const [name, visitor] of Object.entries({ hello, notes })) {
        const asked = await visitor.end()
        const lastAt = Math.max(diedAt, ...asked.flatMap(({ at, status }) => (status === 200 ? [] : at)))
        const later = asked.filter(({ at }) => at > backAt + 10_000)
        t.ok(later.length > 20)
        t.strictSame(
          failuresOf(later),
          [],
          `${name}: the last request that failed began ${seconds(lastAt - diedAt)} after the death`,
        )
      }
      t.match(await lab.shown('dns'), /notes.example.com +203.0.113.11, 203.0.113.13 /)
    },
  })
})
