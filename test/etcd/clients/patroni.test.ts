// Two nodes of Debian's Patroni with real PostgreSQL, on three members which are killed in turn. Patroni uses the JSON
// gateway.

import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { PatroniNode, patroniIsMissing, TTL_SECONDS } from './lib/patroni.ts'
import { Stage } from './lib/stage.ts'

const SAMPLE_MS = 250
/** A lease that nobody renews is gone after this time: a new leader of etcd adds an election timeout, and looks twice a second. */
const EXPIRY_MS = (TTL_SECONDS + 3) * 1000

t.setTimeout(0)

t.test('Patroni', { skip: patroniIsMissing }, async t => {
  const stage = await Stage.open(t, 3)
  const first = await PatroniNode.start(t, stage, 'first')
  await stage.until('a primary', () => first.api('GET', '/leader'))
  const second = await PatroniNode.start(t, stage, 'second')
  await first.sql('create table rows (round int)')
  await stage.until('a replica', async () => (await second.sql('select count(*) from rows')) === '0')

  /** `primaries` has an entry for each change in the set of nodes that take writes. */
  const primaries: string[] = []
  let isSampling = true
  const sample = async (): Promise<void> => {
    const roles = await Promise.all(
      [first, second].map(async node => ((await node.isPrimary()) ? [node.name] : [])),
    )
    const names = roles.flat().join(' and ') || 'none'
    if (names !== primaries.at(-1)) primaries.push(names)
  }
  const sampling = (async () => {
    for (; isSampling; await pause(SAMPLE_MS)) await sample()
  })()
  t.teardown(async () => {
    isSampling = false
    await sampling
  })

  await stage.killEach(async round => {
    await stage.roles()
    // Only time shows that the lease is renewed with the new leader.
    if (round === 0) await pause(EXPIRY_MS)
    // A setting reaches the other node through a transaction and a watch.
    await stage.until('a changed setting', () => first.api('PATCH', '/config', { round }))
    await stage.until(
      'that setting on the replica',
      async () => (await second.api('GET', '/config')).round === round,
    )
    await first.sql(`insert into rows values (${round})`)
  })
  await stage.until(
    'the rows on the replica',
    async () => (await second.sql('select count(*) from rows')) === '3',
  )
  t.strictSame(primaries, ['first'], 'one primary, and the same, while each member of etcd was killed')
  t.notMatch(first.log, /demot/i)

  await first.kill()
  await stage.until('a new primary', () => primaries.at(-1) === 'second')
  t.strictSame(
    primaries,
    ['first', 'none', 'second'],
    'the replica takes over when the lease of the primary expires',
  )
  await second.sql('insert into rows values (3)')
  t.equal(await second.sql('select count(*) from rows'), '4')
  t.strictSame(stage.accidents, [])
})
