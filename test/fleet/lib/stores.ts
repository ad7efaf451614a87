import { join } from 'node:path'
import type { EtcdApi } from '#lib/etcd/api.ts'
import { startServer } from '../../compat/lib/server.ts'

const ETCD = join(import.meta.dirname, '../../../daemons/etcd/main.ts')
const OURS = { file: process.execPath, flags: ['--disable-warning=ExperimentalWarning', ETCD] }

/** A `LiveStore` is a running etcd with nothing in it yet. */
export interface LiveStore {
  endpoints: readonly string[]
  api: EtcdApi
  /** The process ID of its first member; 0 if the members come and go. */
  pid: number
  stop(): Promise<void>
}

/** `startMember` starts one member of our etcd, or of another program. */
export async function startMember(
  api: EtcdApi,
  { file, flags }: { file: string; flags: readonly string[] } = OURS,
): Promise<LiveStore> {
  const { client, pid, stop } = await startServer(file, flags)
  return { endpoints: [client], api, pid, stop }
}

/** `startOriginals` starts three members of the original without v2, which compact and change their leader all the time. */
export async function startOriginals(how: { leader?: 'move'; leaderMs?: number }): Promise<LiveStore> {
  // Loading tap starts a test, which a bench that uses this module must not become.
  const { default: t } = await import('tap')
  const { OriginalCluster } = await import('../../lib/etcd/original.ts')
  const cluster = await OriginalCluster.start(t, { size: 3 })
  const disturbance = cluster.disturb(how)
  const stop = async (): Promise<void> => {
    await disturbance.stop()
    for (const member of cluster.members) await member.kill()
  }
  return { endpoints: cluster.endpoints, api: 3, pid: 0, stop }
}

/** Our etcd by v2, unless test/compat/fleet-v3-commands.test.ts runs a file again on another store. */
export const CHOSEN_STORE: string = process.env.ORLOP_TEST_FLEET_STORE ?? 'v2'

/** `startChosenStore` starts the store that `CHOSEN_STORE` names. */
export async function startChosenStore(): Promise<LiveStore> {
  // These tests compare output, so no member is killed: fleetctl rightly reports a write that is in doubt.
  if (CHOSEN_STORE === 'original') return await startOriginals({ leader: 'move' })
  return await startMember(CHOSEN_STORE === 'v3' ? 3 : 2)
}
