import { isThere, readIfThere } from '#lib/host/files.ts'
import type { Neighbours } from '../backup/host/context.ts'
import { openBackupParts } from '../backup/host/parts.ts'
import { SYSTEM_TOOLS } from '../backup/host/system.ts'
import type { FailoverContext } from '../failover/host/context.ts'
import { openFailover } from '../failover/host/parts.ts'
import { hostNamesFrom } from '../fleet/host/names.ts'
import type { Backups } from '../world.ts'
import { fleetsSettings } from './etcd.ts'
import type { Surroundings } from './surroundings.ts'

type Around = 'root' | 'minuteMs' | 'tools' | 'fleetPrefix' | 'addressOf' | 'log'

/** `openBackups` gives the parts of backups their surroundings. */
export function openBackups(parts: Omit<Neighbours, Around>, around: Surroundings) {
  return openBackupParts(neighboursOf(parts, around))
}

/** `openBackupsAndFailover` opens backups, and the failover that rests on them. */
export async function openBackupsAndFailover(
  parts: Omit<Neighbours, Around> & Pick<FailoverContext, 'isAbsent'>,
  around: Surroundings,
) {
  const backups = await openBackups(parts, around)
  const hostNames = hostNamesFrom(`${around.root}/run/mesh.sock`)
  const neighbours = neighboursOf(parts, around)
  const failover = await openFailover({
    ...{ ...neighbours, isAbsent: parts.isAbsent, records: backups.records },
    boot: await bootOf(around.root),
    members: async () => Object.keys(await hostNames()).length,
  })
  const notesFor: Backups['notesFor'] = async (app, revision) => [
    ...(await backups.notesFor(app, revision)),
    ...((await isThere(neighbours.tools.marker)) ? failover.notesFor(revision.app) : []),
  ]
  return { backups: { ...backups, notesFor }, failover }
}

/** `bootOf` returns the ID of this boot. */
export async function bootOf(root: string): Promise<string> {
  return `${(await readIfThere(`${root}/proc/sys/kernel/random/boot_id`)) ?? ''}`.trim()
}

function neighboursOf(parts: Omit<Neighbours, Around>, around: Surroundings): Neighbours {
  const { root, roundMs: minuteMs, fleetUnit, addressOf, log } = around
  const tools = around.backup ?? { ...SYSTEM_TOOLS, marker: '' }
  const fleetPrefix = async (): Promise<string> =>
    (await fleetsSettings(`${root}/etc/fleet/fleet.conf`, fleetUnit)).etcdKeyPrefix
  return { ...parts, root, minuteMs, tools, fleetPrefix, addressOf, log }
}
