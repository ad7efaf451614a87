// The data of v3 stays whole under --rejoin, in a backup of a running member, and under --force-new-cluster.

import { rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { backUpData } from '../../daemons/etcd/client.ts'
import { patience } from '../lib/pace.ts'
import { Cluster } from './lib/cluster.ts'
import type { Member } from './lib/member.ts'
import { findServer } from './lib/programs.ts'
import { putMany, stateOf, withClient } from './lib/v3.ts'

t.setTimeout(patience(180_000))

const program = await findServer({})

async function startWith(member: Member, env: Record<string, string>): Promise<void> {
  member.program = { ...program, env }
  await member.start()
  await member.ready()
}

t.test('rescues', async t => {
  const flags = ['--snapshot-count', '50', '--snapshot-catchup-entries', '5', '--strict-reconfig-check=false']
  const cluster = await Cluster.start({ size: 3, program, flags })
  t.teardown(() => cluster.close())
  const [first, second, third] = cluster.members as [Member, Member, Member]
  await putMany(first, 100, 80, 100_000)
  // These come after the snapshot, so they are only in the log.
  await withClient(first, client => client.call(KV.method.compact, { revision: 30n }))
  await putMany(first, 5, 5, 100)
  const state = await stateOf(first)

  await third.kill()
  await rm(third.dataFolder, { recursive: true })
  await startWith(third, { ETCD_REJOIN: 'true' })
  t.strictSame(await stateOf(third), state, '--rejoin')

  const backupDir = join(cluster.folder, 'backup')
  await backUpData({ dataDir: first.dataFolder, walDir: '', backupDir, backupWalDir: '' }, line =>
    t.comment(line),
  )
  for (const member of cluster.members) await member.kill()

  await startWith(second, { ETCD_FORCE_NEW_CLUSTER: 'true' })
  t.strictSame(await stateOf(second), state, '--force-new-cluster')
  t.equal(await putMany(second, 1, 1, 1), state.revision + 1n)
  await second.kill()

  await rm(first.dataFolder, { recursive: true })
  await rename(backupDir, first.dataFolder)
  await startWith(first, {})
  t.strictSame(await stateOf(first), state, 'the backup')
  t.equal(await putMany(first, 1, 1, 1), state.revision + 1n)
  t.strictSame(cluster.accidents, [], 'no member ended by itself')
})
