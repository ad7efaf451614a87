// Three members of the last release without v3 are replaced under load. One goes back after the cluster's version has
// risen; after the first v3 write that is no longer possible.

import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { ask } from './lib/ask.ts'
import { Cluster } from './lib/cluster.ts'
import { caughtUp, readBack } from './lib/keep.ts'
import type { Member } from './lib/member.ts'
import { findServer, type ServerProgram } from './lib/programs.ts'
import { until } from './lib/until.ts'
import { putMany, stateOf } from './lib/v3.ts'
import { Writers } from './lib/writers.ts'

const RELEASE = '6acda97'
const WRITERS = 2
const WRITES_BETWEEN = 100
const TIMEOUT_MS = patience(20_000)

t.setTimeout(patience(240_000))

t.test(`members of ${RELEASE} are replaced`, { skip: releasedIsMissing }, async t => {
  const home = await mkdtemp(join(tmpdir(), 'orlop-released-'))
  t.teardown(() => rm(home, { recursive: true, force: true }))
  const sources = await layReleased(join(home, 'old'), RELEASE)
  const ours = await findServer({})
  const [node, ...words] = ours.command
  const old: ServerProgram = {
    ...ours,
    command: [node, ...words.slice(0, -1), join(sources, 'daemons/etcd/main.ts')],
  }
  const cluster = await Cluster.start({ size: 3, program: old, flags: ['--snapshot-count', '80'] })
  t.teardown(() => cluster.close())
  const [first, second, third] = cluster.members as [Member, Member, Member]
  const writers = new Writers(cluster.clientUrls, WRITERS)
  t.teardown(() => writers.stop())
  const replace = async (member: Member, program: ServerProgram): Promise<void> => {
    await writers.acknowledged(WRITES_BETWEEN)
    await member.terminate(TIMEOUT_MS)
    member.program = program
    await member.start()
    await member.ready()
  }
  const agreesOn = (version: string) =>
    until(`the version ${version}`, TIMEOUT_MS, async () => {
      const { text } = await ask(third.clientUrl, { path: '/version', timeoutMs: TIMEOUT_MS })
      return JSON.parse(text).etcdcluster === version
    })

  for (const member of [first, second]) await replace(member, ours)
  await t.rejects(putMany(first, 1, 1, 1), { message: 'etcdserver: not capable' }, 'while one is old')
  await replace(third, ours)
  await agreesOn('3.5.0')
  t.equal((await stateOf(third)).revision, 1n, 'v3 can be read')

  await replace(third, old)
  await agreesOn('3.4.0')
  await writers.acknowledged(WRITES_BETWEEN)
  await t.rejects(putMany(first, 1, 1, 1), { message: 'etcdserver: not capable' }, 'after one went back')
  t.strictSame(
    cluster.members.filter(({ dataFolder }) => existsSync(join(dataFolder, 'member/v3'))),
    [],
  )

  await replace(third, ours)
  t.equal(await putMany(third, 5, 5, 100), 6n, 'the last one takes v3 as soon as it serves')
  await writers.stop()
  const state = await stateOf(third)
  for (const member of cluster.members) {
    await caughtUp(member, cluster.members)
    t.strictSame(await readBack(member, writers, false), [], `${member.name} has all that v2 acknowledged`)
    t.strictSame(await stateOf(member), state)
  }

  await third.terminate(TIMEOUT_MS)
  third.program = old
  const { code, log } = await third.startAndEnd(TIMEOUT_MS)
  t.equal(code, 1, 'now an old member stops')
  t.match(log, /(is of kind|has part) 2, which this version does not know/)
  third.program = ours
  await third.start()
  await third.ready()
  t.strictSame(await stateOf(third), state, 'and has lost nothing by that')
  t.strictSame(cluster.accidents, [], 'no member ended by itself')
})
