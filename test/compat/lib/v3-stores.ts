// The clusters on which our programs must work by the v3 API.

import type { Test } from 'tap'
import { type KeyConnection, openKeyStore } from '#lib/etcd/host/open.ts'
import { ownFolder, Place, until } from '../../etcd/lib/program.ts'
import { OriginalCluster } from '../../lib/etcd/original.ts'

export interface V3Store {
  endpoints: string[]
  /** A connection for the test itself. */
  keys: KeyConnection['keys']
  /** Runs `work`. The original is compacted and changes its leader meanwhile. */
  disturbed(work: () => Promise<void>): Promise<void>
}

/** `onEachStore` runs a test on our etcd, and on three members of the original without v2. */
export function onEachStore(t: Test, name: string, test: (t: Test, store: V3Store) => Promise<void>): void {
  t.test(`${name}, on ours`, async t => {
    const place = new Place('n1', await ownFolder(t))
    await place.start(t, []).says('published')
    const endpoints = [place.clientUrl]
    const keys = await keysAt(t, endpoints)
    // A member loads its v3 code at the first write, which takes a busy host longer than a request may.
    await until('a first write', () => keys.set('/first', ''))
    await test(t, { endpoints, keys, disturbed: work => work() })
  })
  t.test(`${name}, on the original`, async t => {
    const cluster = await OriginalCluster.start(t, { size: 3 })
    const disturbed = async (work: () => Promise<void>): Promise<void> => {
      const disturbance = cluster.disturb({ compactMs: 200, leaderMs: 700 })
      try {
        await work()
      } finally {
        await disturbance.stop()
      }
      t.comment(`${disturbance.compactions} compactions, ${disturbance.leaderChanges} changes of leader`)
    }
    await test(t, { endpoints: cluster.endpoints, keys: await keysAt(t, cluster.endpoints), disturbed })
  })
}

/** `keysAt` connects by v3 until the test ends. */
export async function keysAt(t: Test, endpoints: readonly string[]): Promise<KeyConnection['keys']> {
  const store = await openKeyStore({ endpoints, api: 3, apiSetting: 'api', random: Math.random })
  t.teardown(() => store.close())
  return store.keys
}
