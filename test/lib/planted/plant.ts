import { registerHooks } from 'node:module'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ALERT_MISTAKES } from '../../planted/alerts.ts'
import { BUILDER_MISTAKES } from '../../planted/builder.ts'
import { ENGINE_MISTAKES } from '../../planted/engine.ts'
import { APPS_LOSSES } from '../../planted/losses-apps.ts'
import { BACKUP_LOSSES } from '../../planted/losses-backup.ts'
import { DISKS_LOSSES } from '../../planted/losses-disks.ts'
import { DNS_LOSSES } from '../../planted/losses-dns.ts'
import { ETCD_LOSSES } from '../../planted/losses-etcd.ts'
import { FAILOVER_LOSSES } from '../../planted/losses-failover.ts'
import { GUARDS_LOSSES } from '../../planted/losses-guards.ts'
import { HOLDS_LOSSES } from '../../planted/losses-holds.ts'
import { IMAGES_LOSSES } from '../../planted/losses-images.ts'
import { JOBS_LOSSES } from '../../planted/losses-jobs.ts'
import { PLANS_LOSSES } from '../../planted/losses-plans.ts'
import { RESTART_LOSSES } from '../../planted/losses-restart.ts'
import { SERVERS_LOSSES } from '../../planted/losses-servers.ts'
import { SNAPSHOT_LOSSES } from '../../planted/losses-snapshot.ts'
import { MESH_CONFIG_MISTAKES } from '../../planted/mesh-config.ts'
import { MESH_DAEMON_MISTAKES } from '../../planted/mesh-daemon.ts'
import { MESH_NAMES_MISTAKES } from '../../planted/mesh-names.ts'
import { APPS_BUGS } from './apps.ts'
import type { Mistake, PlantedBug } from './bug.ts'
import { ETCD_BUGS } from './etcd.ts'
import { V3_BUGS } from './etcd-v3.ts'
import { FAILOVER_BUGS } from './failover.ts'
import { MESH_BUGS } from './mesh.ts'
import { ROLLOUT_BUGS } from './rollout.ts'

/** Part of a module's address that says which bug its copy has. */
const PARAMETER = 'planted'
const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

/** `LOSSES` holds the mistakes that lose data or open a port. A test of `npm test` must find each. */
export const LOSSES: readonly Mistake[] = [
  ...APPS_LOSSES,
  ...PLANS_LOSSES,
  ...BACKUP_LOSSES,
  ...DISKS_LOSSES,
  ...SNAPSHOT_LOSSES,
  ...SERVERS_LOSSES,
  ...ETCD_LOSSES,
  ...GUARDS_LOSSES,
  ...RESTART_LOSSES,
  ...FAILOVER_LOSSES,
  ...DNS_LOSSES,
  ...HOLDS_LOSSES,
  ...IMAGES_LOSSES,
  ...JOBS_LOSSES,
]

/** `MISTAKES` holds the bugs that ordinary test files must find. */
export const MISTAKES: readonly Mistake[] = [
  ...LOSSES,
  ...ENGINE_MISTAKES,
  ...BUILDER_MISTAKES,
  ...MESH_CONFIG_MISTAKES,
  ...MESH_DAEMON_MISTAKES,
  ...MESH_NAMES_MISTAKES,
  ...ALERT_MISTAKES,
]

/** `BUGS` holds every bug that is planted by a change of the source. */
export const BUGS: readonly PlantedBug[] = [
  ...ETCD_BUGS,
  ...V3_BUGS,
  ...MESH_BUGS,
  ...ROLLOUT_BUGS,
  ...APPS_BUGS,
  ...FAILOVER_BUGS,
  ...MISTAKES,
]

let isHooked = false

/**
 * Imports a module as it would be with a bug in the product. The module and all that it imports from this repository are
 * loaded again for it, so that the program itself needs no place where a bug could be switched on.
 *
 * @param module address of the module, by `import.meta.resolve`
 * @throws Error when the bug's text is no longer in the source
 */
export async function importPlanted<T>(name: string, module: string): Promise<T> {
  if (BUGS.every(bug => bug.name !== name)) throw new Error(`no bug is called ${name}`)
  if (!isHooked) hook()
  isHooked = true
  return (await import(`${module}?${PARAMETER}=${name}`)) as T
}

/** `plant` makes the source of a file as it is with a bug. */
export function plant({ name, edits }: PlantedBug, file: string, source: string): string {
  let text = source
  for (const edit of edits.filter(edit => edit.file === file)) {
    const parts = text.split(edit.from)
    if (parts.length !== 2)
      throw new Error(
        `the planted bug ${name} looks for '${edit.from}' in ${file}, which has it ${parts.length - 1} times: update the edit`,
      )
    text = parts.join(edit.to)
  }
  return text
}

/** `plantEverywhere` gives the bug to every module that this process loads from now on, and reports each edited file. */
export function plantEverywhere(bug: PlantedBug, edited: (file: string) => void): void {
  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context)
      const file = fileOf(url)
      if (file === undefined || bug.edits.every(edit => edit.file !== file)) return loaded
      const source = plant(bug, file, Buffer.from(loaded.source as Uint8Array).toString())
      edited(file)
      return { ...loaded, source }
    },
  })
}

function hook(): void {
  registerHooks({
    resolve(specifier, context, next) {
      const found = next(specifier, context)
      const name = context.parentURL === undefined ? undefined : bugOf(context.parentURL)
      if (name === undefined || fileOf(found.url) === undefined) return found
      return { ...found, url: `${found.url}?${PARAMETER}=${name}` }
    },
    load(url, context, next) {
      const loaded = next(url, context)
      const bug = BUGS.find(({ name }) => name === bugOf(url))
      const file = fileOf(url)
      if (bug === undefined || file === undefined) return loaded
      return { ...loaded, source: plant(bug, file, Buffer.from(loaded.source as Uint8Array).toString()) }
    },
  })
}

function bugOf(url: string): string | undefined {
  return url.startsWith('file:') ? (new URL(url).searchParams.get(PARAMETER) ?? undefined) : undefined
}

/** `fileOf` returns a module's path in this repository, or undefined for a module outside it. */
function fileOf(url: string): string | undefined {
  if (!url.startsWith('file:')) return undefined
  const file = relative(ROOT, fileURLToPath(url))
  return file.startsWith('..') || file.includes('node_modules/') ? undefined : file
}
