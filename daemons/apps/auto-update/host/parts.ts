import { NO_CHECKS } from '#lib/apps/auto-update/checks.ts'
import { imageBodies } from '#lib/apps/auto-update/status.ts'
import { type Use, usesOf } from '#lib/apps/auto-update/uses.ts'
import { pullerOf } from '#lib/apps/plan/pullers.ts'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { pullFor } from '../../api/host/foreign.ts'
import { factsOfMachines, machineListing } from '../../api/host/machine.ts'
import type { Sites } from '../../api/host/sites.ts'
import type { Images } from '../../docker/host/images.ts'
import type { LocalFleet } from '../../fleet/host/fleet.ts'
import type { AppStore } from '../../store/store.ts'
import type { Mesh } from '../../units/host/mesh.ts'
import type { AutoUpdates, Backups } from '../../world.ts'
import { CheckStore } from '../store.ts'
import { Updater } from '../updater.ts'

/** A poll is one read of etcd, and there are this many in a round. */
const POLLS_PER_ROUND = 2

interface Dependencies {
  machineId: string
  keys: KeyStore
  store: AppStore
  fleet: LocalFleet
  sites: Sites
  images: Images
  mesh: Pick<Mesh, 'unreachable'>
  backups: Pick<Backups, 'isOn'>
  isTrial(): boolean | undefined
}

/** `openAutoUpdates` joins the checks of images with the listings and the updater. */
export function openAutoUpdates(
  dependencies: Dependencies,
  { roundMs, log }: { roundMs: number; log(line: string): void },
  signal: AbortSignal,
): AutoUpdates & { run(isLeading: () => boolean): Promise<void> } {
  const { keys, fleet, images, mesh, backups, isTrial } = dependencies
  const checks = new CheckStore(keys, clock, Date.now)
  const hasBackups = (app: string): boolean => backups.isOn(app)
  const pull = async ({ app, running, services }: Use, name: string) => {
    const puller = pullerOf(running, services, app.head.home, await fleet.look())
    const wanted = { app: app.name, name, arch: running.arch ?? DEFAULT_ARCH, puller }
    return await pullFor({ ...wanted, takesCopy: name.includes('@') }, dependencies, () => {}, signal)
  }
  const machines = async () => {
    const asked = [factsOfMachines(dependencies), mesh.unreachable(), machineListing(dependencies)] as const
    const [facts, down, { lockHolders }] = await Promise.all(asked)
    return { facts, down, lockHolders }
  }
  return {
    run: isLeading =>
      new Updater({
        ...{ ...dependencies, checks, pull, machines, hasBackups, isLeading, clock, log },
        digestOf: name => images.digestOf(name),
        pollMs: roundMs / POLLS_PER_ROUND,
        now: Date.now,
      }).run(signal),
    notePull: (app, name, facts) => checks.notePull(app, name, facts),
    async read(apps, view) {
      const stored = apps.some(app => usesOf(app, Date.now()).length > 0) ? await checks.read() : NO_CHECKS
      const known = isTrial() ? { ...stored, waitsFor: 'the end of the trial' } : stored
      const scene = { checks: known, view, hasBackups, now: Date.now() }
      return { imagesOf: app => imageBodies(app, scene), reportedAt: known.reportedAt }
    },
  }
}
