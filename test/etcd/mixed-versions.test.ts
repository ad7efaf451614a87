// Members of released versions and of this one share a cluster and each other's data, also around a step of the clock.

import { join } from 'node:path'
import t from 'tap'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { ownFolder, until } from './lib/program.ts'
import { leaderOf, Unlucky, writeLease } from './lib/unlucky.ts'

const HOUR_MS = 3_600_000

t.setTimeout(0)

for (const commit of ['2cebe10', '6acda97']) {
  t.test(`with members of ${commit}`, { skip: releasedIsMissing }, async t => {
    const old = await layReleased(join(await ownFolder(t), 'old'), commit)
    const members = await Unlucky.found(t, [old, old, old])
    const [first, second, third] = members as [Unlucky, Unlucky, Unlucky]
    const check = await writeLease(t, first, '/lease')
    /** `restart` also lets a key expire, whoever leads then. */
    const restart = async (member: Unlucky, sources?: string): Promise<void> => {
      await member.stop()
      await member.run(t, sources)
      await member.timed('/short', 1)
      await until('the expiry', async () => (await member.timed('/short')) === undefined)
    }
    /** `lead` restarts the other leaders until that member leads. */
    const lead = async (member: Unlucky): Promise<void> => {
      for (let leader = await leaderOf(members); leader !== member; leader = await leaderOf(members)) {
        await leader.program.kill()
        await leader.run(t)
      }
    }
    const assertEqualReplicas = async (what: string): Promise<void> => {
      const { body } = await first.ask('PUT', '/v2/keys/mark', 'value=1')
      const indexes = (text: string): string => text.replace(/"expiration":"[^"]*"(,"ttl":-?\d+)?/g, '')
      const lists = members.map(member => member.ask('GET', '/v2/keys/?quorum=true&sorted=true'))
      const seen = new Set((await Promise.all(lists)).map(({ body }) => indexes(body)))
      t.equal(seen.size, 1, `${what}: the replicas are equal at ${/"modifiedIndex":\d+/.exec(body)}`)
    }

    for (const member of members) {
      await restart(member)
      await check(`${member.name} is updated`, members)
    }
    await restart(third, old)
    await check('one has fallen back', members)
    if ((await leaderOf(members)) === third) await restart(third, old)

    for (const member of members) await member.setClock(-HOUR_MS)
    await until('the record', () => members.some(({ program }) => program.log.includes('has stepped')))
    await check('after a step', [first, second])
    const checkOld = await writeLease(t, third, '/from-old')
    await checkOld('written through the old member', [first, second])
    await restart(third, old)
    await assertEqualReplicas('the old member has read the record from its log')

    await lead(third)
    const checkLed = await writeLease(t, first, '/old-leads')
    await checkLed('under the old leader', members)
    await restart(third)
    await checkLed('updated again', members)
    await assertEqualReplicas('at the end')
  })
}
