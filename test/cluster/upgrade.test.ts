// Three members of the first release are replaced by those of today, one after the other, while clients write: the data directories
// open as they are, and members of both speak with one another.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { Cluster } from './lib/cluster.ts'
import { caughtUp, readBack } from './lib/keep.ts'
import { findServer } from './lib/programs.ts'
import { Writers } from './lib/writers.ts'

const WRITERS = 16
const WRITES_BETWEEN = 200
const END_TIMEOUT_MS = 20_000

t.setTimeout(patience(120_000))

t.test('every member of the first release is replaced', { skip: releasedIsMissing }, async t => {
  const home = await mkdtemp(join(tmpdir(), 'orlop-released-'))
  t.teardown(() => rm(home, { recursive: true, force: true }))
  const old = await layReleased(join(home, 'old'))
  const ours = await findServer({})
  const command = [...ours.command.slice(0, -1), join(old, 'daemons/etcd/main.ts')]
  const cluster = await Cluster.start({ size: 3, program: { ...ours, name: 'released', command } })
  t.teardown(() => cluster.close())
  const writers = new Writers(cluster.clientUrls, WRITERS)
  t.teardown(() => writers.stop())
  for (const _ of cluster.members) {
    // The leader first: so both releases lead members of the other.
    const leads = await cluster.leader()
    const member = leads.program === ours ? cluster.members.find(({ program }) => program !== ours) : leads
    await writers.acknowledged(WRITES_BETWEEN)
    writers.failedAt.clear()
    await member.terminate(END_TIMEOUT_MS)
    member.program = ours
    await member.start()
    await member.ready()
    await writers.acknowledged(WRITES_BETWEEN)
    t.strictSame(
      [...writers.failedAt].filter(url => url !== member.clientUrl),
      [],
      'no request to another one failed',
    )
  }
  await writers.stop()
  for (const member of cluster.members) {
    await caughtUp(member, cluster.members)
    t.strictSame(
      await readBack(member, writers, false),
      [],
      `${member.name} has everything that was acknowledged`,
    )
  }
  t.strictSame(cluster.accidents, [], 'no member ended by itself')
})
