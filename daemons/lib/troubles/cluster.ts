// The troubles of etcd and of updates.

import type { EtcdMemberBody } from '../apps/machines.ts'
import { knownMachines } from './machines.ts'
import { isMachineId, isUp, lockHolderOf, nameOf, restartingOf, type Seen } from './seen.ts'
import type { Trouble } from './shapes.ts'

const ID_DIGITS = 8
const LOCK_MINUTES_MAX = 60
/** A mirror may be down for a day, and nobody needs to know. */
const FAILING_MS_MAX = 48 * 3_600_000

/** `etcdTroubles` tells of the members that do not serve. An alarm is one trouble, although all members have it. */
export function etcdTroubles(seen: Seen): Trouble[] {
  const members = seen.health?.etcd ?? []
  const down = members.filter(({ state, alarm }) => state !== 'healthy' && alarm === undefined)
  const asked = machineToAsk(
    seen,
    down.map(member => machineOf(seen, member)),
  )
  const troubles = down.map((member): Trouble => {
    const id = machineOf(seen, member)
    const isEffect = id !== undefined && !isUp(seen, id)
    return {
      key: `etcd ${member.id}`,
      level: isEffect ? 'warn' : 'bad',
      what: `etcd ${id === undefined ? `member ${member.name || member.id}` : `on ${nameOf(seen, id)}`} is ${member.state}`,
      why: `${members.length - down.length} of ${members.length} members serve`,
      command: `fleetctl ssh ${asked} etcdctl cluster-health`,
      alert: {
        source: 'etcd',
        restartOf: id === undefined ? lockHolderOf(seen) : restartingOf(seen).find(other => other === id),
        ...(isEffect && { kind: 'effect' }),
      },
    }
  })
  const alarm = members.find(member => member.alarm !== undefined)?.alarm
  if (alarm === undefined) return troubles
  const [what, why] = [`etcd has the alarm ${alarm}`, 'it refuses writes until the alarm is disarmed']
  const command = `fleetctl ssh ${asked} ETCDCTL_API=3 etcdctl alarm list`
  return [{ key: 'etcd alarm', level: 'bad', what, why, command, alert: { source: 'etcd' } }, ...troubles]
}

/** `updateTroubles` tells of what has kept machines from their updates for long. */
export function updateTroubles(seen: Seen, now: number): Trouble[] {
  const locks = (seen.listing?.lockHolders ?? [])
    .filter(id => (seen.health?.lockMinutes[id] ?? 0) >= LOCK_MINUTES_MAX)
    .map((id): Trouble => {
      const isAway = !isUp(seen, id) && knownMachines(seen).some(machine => machine.id === id)
      return {
        key: `lock ${id}`,
        level: 'warn',
        what: `${isMachineId(id) ? nameOf(seen, id) : id} has held the reboot lock for over an hour`,
        why: seen.facts.get(id)?.facts?.restart ?? 'other machines cannot restart for their updates',
        command: `fleetctl ssh ${machineToAsk(seen, [id])} locksmithctl status`,
        alert: { kind: isAway ? 'effect' : 'urgent', source: `lock ${id}` },
      }
    })
  // One cause, such as an expired channel, usually stops all machines.
  const failing = seen.machines.flatMap(({ id }) => {
    const { updatesFailSince: since = now, update } = seen.facts.get(id)?.facts ?? {}
    return now - since >= FAILING_MS_MAX ? { id, reason: update?.reason ?? '' } : []
  })
  if (failing.length === 0) return locks
  const names = failing.map(({ id }) => nameOf(seen, id)).sort()
  const trouble: Trouble = {
    key: 'updates',
    level: 'warn',
    what: `updates have failed for over two days on ${names.length > 3 ? `${names.length} machines` : names.join(', ')}`,
    why: failing.find(({ reason }) => reason !== '')?.reason ?? '',
    command: `fleetctl ssh ${failing[0]!.id.slice(0, ID_DIGITS)} update_engine_client -status`,
    alert: { kind: 'urgent', source: `machine ${failing[0]!.id}` },
  }
  return [...locks, trouble]
}

/** Troubles are read on a laptop, which lacks the machines' programs. So advice names a machine that is up, and well if any is. */
function machineToAsk({ machines }: Seen, troubled: readonly (string | undefined)[]): string {
  const ids = machines.map(({ id }) => id).sort()
  return (ids.find(id => !troubled.includes(id)) ?? ids[0])?.slice(0, ID_DIGITS) ?? 'MACHINE'
}

/** etcd knows no machines. A member has its machine's ID or host name as its name, or its address in a URL. */
function machineOf(seen: Seen, { name, hosts }: EtcdMemberBody): string | undefined {
  return knownMachines(seen).find(
    ({ id, primaryIP = '' }) => name === id || name === nameOf(seen, id) || hosts.includes(primaryIP),
  )?.id
}
