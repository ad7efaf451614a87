import type { Neighbours } from '../backup/host/context.ts'
import { openBackupParts } from '../backup/host/parts.ts'
import { SYSTEM_TOOLS } from '../backup/host/system.ts'
import { fleetsSettings } from './etcd.ts'
import type { Surroundings } from './surroundings.ts'

type Around = 'root' | 'minuteMs' | 'tools' | 'fleetPrefix' | 'addressOf' | 'log'

/** `openBackups` gives the parts of backups their surroundings. */
export function openBackups(parts: Omit<Neighbours, Around>, around: Surroundings) {
  const { root, roundMs: minuteMs, fleetUnit, addressOf, log } = around
  const tools = around.backup ?? { ...SYSTEM_TOOLS, marker: '' }
  const fleetPrefix = async (): Promise<string> =>
    (await fleetsSettings(`${root}/etc/fleet/fleet.conf`, fleetUnit)).etcdKeyPrefix
  return openBackupParts({ ...parts, root, minuteMs, tools, fleetPrefix, addressOf, log })
}
