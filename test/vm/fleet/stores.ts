import type { Test } from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { OUTSIDE_ADDRESSES, OUTSIDE_URLS, startOutside } from '../lib/outside.ts'
import type { Fleet, Store } from './lab.ts'

/** A new leader restarts the countdown of all leases, so none would expire if leaders changed within the longest TTL. */
const DISTURBANCE = { compactMs: 2_000, leaderMs: 40_000 }
const ENGINE_LEASE = '/_coreos.com/fleet/lease/engine-leader'

/** `WithStore` runs tests while the fleet is on one kind of etcd. */
export type WithStore = (t: Test, fleet: Fleet, use: (store: Store) => Promise<void>) => Promise<void>

/** `onOurs` leaves the fleet on the v2 API of the machines' own etcd. */
export const onOurs: WithStore = (_, fleet, use) =>
  use({
    async without(act) {
      await fleet.everywhere(() => 'systemctl stop etcd2')
      try {
        await act()
      } finally {
        await fleet.everywhere(() => 'systemctl start etcd2')
      }
    },
    // TTLs are measured by the clock of etcd's leader.
    async timekeeper() {
      const stats = await fleet.everywhere(() => 'curl -s http://127.0.0.1:2379/v2/stats/self')
      return fleet.members[stats.findIndex(text => text.includes('"StateLeader"'))]
    },
  })

/**
 * `onOriginal` stops the machines' etcd, and starts a new fleet on three members of the original without v2. Their
 * history is compacted all the while, and their leader is moved and killed in turn.
 */
export const onOriginal: WithStore = async (t, fleet, use) => {
  const { original, plugIn } = await startOutside(t)
  for (const address of OUTSIDE_ADDRESSES) await fleet.via.guest.said(`meshctl allow ${address}`)
  await fleet.everywhere(() => 'systemctl stop fleet')
  await fleet.everywhere(
    () => `${plugIn} && systemctl stop etcd &&
      printf 'FLEET_ETCD_SERVERS=${OUTSIDE_URLS}\\nFLEET_ETCD_API=3\\n' > /etc/default/fleet && systemctl start fleet`,
  )
  // Tests reload fleetd, which a daemon that is still starting would not survive.
  for (const member of fleet.members) await fleet.untilMachines(fleet.members.length, member)
  let disturbance = original.disturb(DISTURBANCE)
  const calm = async (): Promise<void> => {
    await disturbance.stop()
    t.comment(`${disturbance.compactions} compactions, ${disturbance.leaderChanges} changes of leader`)
  }
  await use({
    async without(act) {
      await calm()
      await Promise.all(original.members.map(member => member.kill()))
      try {
        await act()
      } finally {
        await Promise.all(original.members.map(member => member.start()))
        disturbance = original.disturb(DISTURBANCE)
      }
    },
    // Leases expire by this host's clock. Of the machines, the leader of the engines judges who is lost.
    async timekeeper() {
      const { kvs } = await original.client.call(KV.method.range, { key: Buffer.from(ENGINE_LEASE) })
      return fleet.members.find(({ id }) => Buffer.from(kvs[0]!.value).includes(id))
    },
  })
  await calm()
}
