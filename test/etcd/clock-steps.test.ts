// The wall clock of members steps by an hour, and keys keep their remaining times.

import t from 'tap'
import { until } from './lib/program.ts'
import { leaderOf, Unlucky, writeLease } from './lib/unlucky.ts'

const HOUR_MS = 3_600_000
const STEPPED = 'the wall clock has stepped'

t.setTimeout(0)

for (const stepMs of [HOUR_MS, -HOUR_MS]) {
  t.test(`a single member steps by ${stepMs} ms`, async t => {
    const members = await Unlucky.found(t, [undefined])
    const member = members[0]!
    const check = await writeLease(t, member, '/long')
    const before = Date.parse((await member.timed('/long'))!.expiration)
    await member.timed('/short', 2)
    await member.setClock(stepMs)
    await member.program.says(STEPPED)
    await check('after the step', members)
    await until('the expiry', async () => (await member.timed('/short')) === undefined)
    const movedMs = Date.parse((await member.timed('/long'))!.expiration) - before
    t.ok(Math.abs(movedMs - stepMs) < 1000, `the expiration has moved with the clock, by ${movedMs} ms`)
    await member.program.kill()
    await member.run(t)
    await check('after a restart', members)
  })

  t.test(`one member of three steps by ${stepMs} ms, and then the others`, async t => {
    const members = await Unlucky.found(t, [undefined, undefined, undefined])
    const leader = await leaderOf(members)
    const [odd, other] = members.filter(member => member !== leader) as [Unlucky, Unlucky]
    const check = await writeLease(t, leader, '/before')
    await odd.setClock(stepMs)
    const watched = odd.ask('GET', '/v2/keys/between?wait=true&waitIndex=1')
    const checkBetween = await writeLease(t, odd, '/between')
    t.match((await watched).body, /"ttl":(3000|2\d{3}),/, 'a watch there')
    await checkBetween('one clock is off', members)
    for (const member of [leader, other]) await member.setClock(stepMs)
    await until('the record', () => members.some(({ program }) => program.log.includes(STEPPED)))
    await check('all have stepped', members)
    await leader.program.kill()
    await leaderOf([odd, other])
    await check('under another leader', [odd, other])
    await Promise.all([odd.stop(), other.stop()])
    await Promise.all(members.map(member => member.run(t)))
    await check('after a restart of all', members)
    await checkBetween('after a restart of all', members)
  })
}
