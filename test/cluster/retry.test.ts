// A follower gets a request just as the leader dies. The original lets it time out after 7 s. Ours retries when there
// is a new leader, and applies it once.

import t, { type Test } from 'tap'
import { patience } from '../lib/pace.ts'
import { ask, isAcknowledged, type JsonAnswer, type Told } from './lib/ask.ts'
import { Cluster } from './lib/cluster.ts'
import { findServer } from './lib/programs.ts'

const KILLS = 5
const POSTS = 20
/** An election begins 1 to 2 s after the last heartbeat. */
const ANSWER_MS_MAX = patience(3_000)
/** Longer than the original waits. */
const PATIENCE_MS = 12_000

t.setTimeout(patience(120_000))

const program = await findServer(process.env)

t.test('deaths of a leader', async t => {
  const cluster = await Cluster.start({ size: 3, program })
  t.teardown(() => cluster.close())
  for (let kill = 0; kill < KILLS; kill++)
    await t.test(`death ${kill + 1}`, t => loseLeader(t, cluster, `/v2/keys/queue${kill}`))
  t.strictSame(cluster.accidents, [], 'no member ended by itself')
})

async function loseLeader(t: Test, cluster: Cluster, queue: string): Promise<void> {
  const { leader, followers } = await cluster.roles()
  const numbers = Array.from({ length: POSTS }, (_, number) => number)
  const post = (number: number) =>
    ask(followers[number % 2]!.clientUrl, {
      method: 'POST',
      path: queue,
      form: { value: `post ${number}` },
      timeoutMs: PATIENCE_MS,
    })
  const early = numbers.slice(0, POSTS / 2).map(post)
  // After the first answer, the other requests are in flight to or from the leader.
  await Promise.race(early)
  await leader.kill()
  const killed = performance.now()
  const late = numbers.slice(POSTS / 2).map(post)
  const put = ask(followers[0]!.clientUrl, {
    method: 'PUT',
    path: '/v2/keys/put',
    form: { value: queue },
    timeoutMs: PATIENCE_MS,
  })
  const told: Told[] = await Promise.all([...early, ...late, put])
  const tookMs = performance.now() - killed
  const good = told.filter(isAcknowledged)
  t.comment(`${good.length} of ${told.length} acknowledged, the last answer after ${tookMs.toFixed(0)} ms`)
  if (program.isOurs) {
    t.equal(good.length, told.length, 'every one is acknowledged')
    t.ok(tookMs < ANSWER_MS_MAX, `within ${ANSWER_MS_MAX} ms`)
  }
  await leader.start()
  await leader.ready()
  for (const member of cluster.members) {
    const list = await ask(member.clientUrl, { path: `${queue}?quorum=true`, timeoutMs: PATIENCE_MS })
    const { node } = JSON.parse(list.text) as JsonAnswer
    const values = (node?.nodes ?? []).map(({ value }) => value ?? '')
    t.equal(new Set(values).size, values.length, `${member.name}: nothing counts twice`)
    const missing = numbers.filter(
      number => isAcknowledged(told[number]!) && !values.includes(`post ${number}`),
    )
    t.strictSame(missing, [], `${member.name}: everything acknowledged is there`)
  }
}
