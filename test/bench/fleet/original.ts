import { setTimeout as pause } from 'node:timers/promises'
import { type KeyConnection, openKeyStore } from '#lib/etcd/host/open.ts'
import type { KeyWrite } from '#lib/etcd/types.ts'
import { encodeJob, encodeMachine, encodeUnit } from '#lib/fleet/registry/codec.ts'
import { Keys } from '#lib/fleet/registry/keys.ts'
import { hashUnit, parseUnit } from '#lib/fleet/unit/file.ts'
import { systemClock } from '../../../daemons/fleet/host/clock.ts'
import { SILENT } from '../../../daemons/fleet/log.ts'
import { FleetNode } from '../../../daemons/fleet/node.ts'
import { findOriginalsV3 } from '../../compat/lib/programs.ts'
import { startServer } from '../../compat/lib/server.ts'
import { until } from '../../fleet/lib/live.ts'
import { FakeSystemd } from '../../fleet/lib/systemd.ts'
import type { FleetOnOriginal } from './report.ts'
import { machineOf, nameOf, TTL_MS, UNIT_TEXT } from './synthetic.ts'
import { openTap, type Tap } from './tap.ts'

const KEYS = new Keys('/_coreos.com/fleet/')
const MINUTE_MS = 60_000
const START_MS = 120_000
/** A daemon lists its directories again after this many minutes. */
const REREAD_MINUTES = 10

interface Daemon {
  node: FleetNode
  tap: Tap
  client: KeyConnection
}

/**
 * `countOnOriginal` counts the requests of two idle daemons to the original etcd, on the wire. It counts for two
 * minutes, and has the daemons list their directories in the second, so that it need not wait until they do.
 */
export async function countOnOriginal(machines: number, units: number): Promise<FleetOnOriginal> {
  const etcd = await startServer((await findOriginalsV3()).server, [])
  const daemons: Daemon[] = []
  try {
    await fill(etcd.client, machines, units)
    for (const n of [0, 1]) {
      daemons.push(await startDaemon(etcd.client, n))
      const { jobs } = daemons[n]!.node
      await until(() => jobs.heartbeatsOf(machineOf(n).id).length >= Math.floor(units / machines), START_MS)
    }
    // The first leader has finished waiting for the other machines by then.
    await pause(TTL_MS)
    const steady = await countMinute(daemons, () => {})
    const listing = await countMinute(daemons, node => node.jobs.mirror.onGap!())
    if (!daemons[0]!.node.engine?.isLeader) throw new Error('the first machine lost the leadership')
    const [leader, follower] = steady.map((count, n) => count + (listing[n]! - count) / REREAD_MINUTES)
    return { machines, units, leader: leader!, follower: follower! }
  } finally {
    for (const { node, client, tap } of daemons) {
      await node.kill()
      client.close()
      tap.close()
    }
    await etcd.stop()
  }
}

async function countMinute(daemons: readonly Daemon[], begin: (node: FleetNode) => void): Promise<number[]> {
  const before = daemons.map(({ tap }) => tap.count())
  for (const { node } of daemons) begin(node)
  await pause(MINUTE_MS)
  return daemons.map(({ tap }, n) => tap.count() - before[n]!)
}

async function startDaemon(endpoint: string, n: number): Promise<Daemon> {
  const tap = await openTap(endpoint)
  const client = await connect(tap.url)
  const machine = machineOf(n)
  const systemd = new FakeSystemd()
  const node = new FleetNode({
    store: client.keys,
    keys: KEYS,
    systemd,
    files: systemd,
    clock: systemClock,
    log: SILENT,
    machineId: machine.id,
    describe: async () => machine,
    agentTtlMs: TTL_MS,
    engineIntervalMs: 2_000,
    disableEngine: false,
    rebalanceMax: 0,
  })
  node.start()
  return { node, tap, client }
}

/** `fill` places all units. All machines but the first two are entries that do not expire. */
async function fill(endpoint: string, machines: number, units: number): Promise<void> {
  const options = parseUnit(UNIT_TEXT)
  const hash = hashUnit(options)
  const writes: KeyWrite[] = [{ key: KEYS.unit(hash), value: encodeUnit(options) }]
  const add = (key: string, value: string): void => void writes.push({ key, value })
  for (let n = 2; n < machines; n++)
    add(KEYS.machineObject(machineOf(n).id), encodeMachine(machineOf(n), false))
  for (let n = 0; n < units; n++) {
    const [name, { id }] = [nameOf(n), machineOf(n % machines)]
    add(KEYS.jobKey(name, 'object'), encodeJob(name, hash))
    add(KEYS.jobKey(name, 'target-state'), 'launched')
    add(KEYS.jobKey(name, 'target'), id)
    if (n % machines >= 2) add(KEYS.jobKey(name, 'job-state'), id)
  }
  const client = await connect(endpoint)
  await client.keys.setAll!(writes).finally(() => client.close())
}

function connect(endpoint: string): Promise<KeyConnection> {
  return openKeyStore({ endpoints: [endpoint], api: 3, apiSetting: 'etcd_api' })
}
