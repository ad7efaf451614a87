// A member is killed at each step of segments, compactions and snapshots. After a restart its revision and hash are
// those of the others.

import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { patience } from '../lib/pace.ts'
import { Cluster } from './lib/cluster.ts'
import { findServer } from './lib/programs.ts'
import { until } from './lib/until.ts'
import { putMany, stateOf, withClient } from './lib/v3.ts'

/** A round has fewer entries than are kept, so that a snapshot from the leader cannot hide what a crash did. */
const ROUND_PUTS = 20
const KEPT_ENTRIES = 150
const VALUE_BYTES = 16 * 1024
const ROUNDS_MAX = 4
const END_TIMEOUT_MS = patience(10_000)

const OWN_STEPS = [
  'segment.beforeCreate=kill',
  'segment.beforeWrite=2*kill',
  'segment.beforeSync=kill',
  'segment.beforeFolderSync=kill',
  'segment.beforeRemove=kill',
  'compaction.afterApply=kill',
  'compaction.afterSweep=kill',
  'snap.beforeSegmentSync=kill',
  'snap.afterSegmentSync=kill',
  'snap.beforeRename=kill',
  'snap.beforeFolderSync=kill',
  'snap.beforeRemovingOlder=kill',
  'snap.beforeSegmentRelease=kill',
]
const RECEIVING_STEPS = [
  'snap.whileReceiving=2*kill',
  'snap.afterSegmentsReceived=kill',
  'snap.beforeFolderSync=kill',
  'snap.beforeRemovingOlder=kill',
  'snap.beforeSegmentRelease=kill',
]

t.setTimeout(patience(300_000))
// After one failure the victim is in no known state.
t.bail = true

const program = await findServer({})
const flags = ['--snapshot-count', '15', '--snapshot-catchup-entries', `${KEPT_ENTRIES}`]
const cluster = await Cluster.start({ size: 3, program, flags })
t.teardown(() => cluster.close())
const { leader, followers } = await cluster.roles()
const victim = followers[0]!

/** `crash` runs the victim with a failpoint, under `load`, until it dies. */
async function crash(step: string, load: () => Promise<void>): Promise<NodeJS.Signals | null> {
  victim.program = { ...program, env: { ORLOP_FAILPOINTS: step } }
  let hasEnded = false
  const ended = victim.startAndEnd(END_TIMEOUT_MS).finally(() => {
    hasEnded = true
  })
  const run = async (): Promise<void> => {
    await until('its process', END_TIMEOUT_MS, () => victim.isRunning || hasEnded)
    for (let rounds = 0; rounds < ROUNDS_MAX && !hasEnded; rounds++) await load()
  }
  const [{ signal }] = await Promise.all([ended, run()])
  victim.program = program
  await victim.start()
  await victim.ready()
  return signal
}

async function round(): Promise<void> {
  // The victim may die at any moment, also while it starts.
  const isUp = await victim.ready().then(
    () => true,
    () => false,
  )
  if (!isUp) return
  const revision = await putMany(leader, ROUND_PUTS, 7, VALUE_BYTES)
  await withClient(leader, client => client.call(KV.method.compact, { revision: revision - 2n }))
  await stateOf(victim)
    .then(() => withClient(victim, client => client.call(Maintenance.method.defragment, {})))
    .catch(() => undefined)
}

for (const step of OWN_STEPS)
  t.test(step, async t => {
    await victim.kill()
    t.equal(await crash(step, round), 'SIGKILL')
    t.strictSame(await stateOf(victim), await stateOf(leader))
    t.notMatch(leader.log, 'sent a snapshot', 'from its own data')
  })

for (const step of RECEIVING_STEPS)
  t.test(`${step}, of the leader's snapshot`, async t => {
    await victim.kill()
    for (let written = 0; written < 2 * KEPT_ENTRIES; written += KEPT_ENTRIES / 2)
      await putMany(leader, KEPT_ENTRIES / 2, 50, 1024)
    t.equal(await crash(step, async () => {}), 'SIGKILL')
    t.strictSame(await stateOf(victim), await stateOf(leader))
  })

t.test('no member ended by itself', async t => t.strictSame(cluster.accidents, []))
