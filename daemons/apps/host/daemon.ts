import { readFile } from 'node:fs/promises'
import { APPS_UNIT } from '#lib/apps/names.ts'
import { allWithTraffic } from '#lib/apps/traffic/routes.ts'
import { describeFailure } from '#lib/errors.ts'
import type { KeyStoreOptions } from '#lib/etcd/host/open.ts'
import { readIfThere } from '#lib/host/files.ts'
import type { Address } from '#lib/http/host/listen.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { openAlertParts } from '../alerts/host/parts.ts'
import { answersRoute } from '../api/host/answers.ts'
import { appRoutes, listing } from '../api/host/apps.ts'
import { drainRoutes } from '../api/host/drain.ts'
import { FirewallWatch } from '../api/host/firewalls.ts'
import { keepLoginWarning } from '../api/host/fixes.ts'
import { journalRoute } from '../api/host/journal.ts'
import { logRoutes } from '../api/host/logs.ts'
import { machineRoutes, readVersion } from '../api/host/machine.ts'
import { maintenanceRoute } from '../api/host/maintenance.ts'
import { oneOffRoutes } from '../api/host/one-off.ts'
import { ApiServer } from '../api/host/server.ts'
import { Sites, siteRoutes } from '../api/host/sites.ts'
import { Traffic } from '../api/host/traffic.ts'
import { windowReader } from '../api/host/window.ts'
import { openAutoUpdates } from '../auto-update/host/parts.ts'
import type { BackupRecords } from '../backup/host/records.ts'
import { AppData } from '../data/host/data.ts'
import type { Dependencies as DnsDependencies } from '../dns/host/context.ts'
import { openDns } from '../dns/host/parts.ts'
import { Docker } from '../docker/host/docker.ts'
import { Users } from '../docker/host/users.ts'
import { LocalFleet } from '../fleet/host/fleet.ts'
import { hostNamesFrom } from '../fleet/host/names.ts'
import { noteAnswers } from '../ingress/host/ask.ts'
import { Ingress } from '../ingress/host/ingress.ts'
import { openJobs } from '../jobs/host/parts.ts'
import { Leader } from '../leader/leader.ts'
import { PlannedRestart } from '../restart/restart.ts'
import { AppStore } from '../store/store.ts'
import { type Listing, unreachableIn } from '../units/addresses.ts'
import { Mesh } from '../units/host/mesh.ts'
import { Monitor, type MonitorOptions } from '../units/host/monitor.ts'
import { followForNginx } from '../units/host/nginx.ts'
import { Units } from '../units/host/units.ts'
import type { Watcher } from '../world.ts'
import { bootOf, openBackupsAndFailover } from './backups.ts'
import { fleetsEtcd, openEtcd } from './etcd.ts'
import { type ImageParts, openImageParts } from './images.ts'
import { type Surroundings, systemSurroundings } from './surroundings.ts'

const POLLS_PER_ROUND = 12
/** appd.service restarts the daemon after this status. */
const RESTART_STATUS = 75

/** `runDaemon` serves the sockets until the signal aborts or nothing is left to do, and returns the exit status. */
export async function runDaemon(
  addresses: readonly Address[],
  signal: AbortSignal,
  around = systemSurroundings(),
): Promise<number> {
  const { root, log } = around
  const readEtcd = () => fleetsEtcd(`${root}/etc/fleet/fleet.conf`, around.fleetUnit)
  const settings = await readEtcd()
  const { own, parts, docker, units, monitor, restart, imageParts, onListing } = await openParts(
    settings,
    around,
    signal,
  )
  const { machineId, keys, store, fleet, sites, images, data, ingress, mesh, backups, failover, dns, jobs } =
    parts
  const traffic = new Traffic({ ...own, haproxy: ingress.proxy.haproxy, minuteMs: around.roundMs })
  const apps = async () => allWithTraffic(...(await Promise.all([listing(parts), traffic.poll()])))
  const alerts = await openAlertParts({ machineId, keys, etcd: settings, fleet, sites, apps }, around, signal)
  const watchers = [alerts, backups, dns]
  const server = new ApiServer(
    [
      ...appRoutes(parts).concat(maintenanceRoute(parts), answersRoute(store, around.proxy.nameServer)),
      ...[alerts, backups, failover, traffic, dns, jobs].flatMap(part => part.routes),
      ...drainRoutes({ store, fleet, ingress, restart, dns }),
      ...imageParts.routes,
      journalRoute(machineId, id => sites.peer(id), around.journal),
      ...machineRoutes({ ...own, journal: around.journal, window: windowReader(root, around.locksmithUnit) }),
      ...logRoutes({ ...own, journal: around.journal }),
      ...oneOffRoutes({ machineId, store, fleet, sites, units }),
      ...siteRoutes({ store, units, data, journal: around.lastLines }),
    ],
    log,
  )
  void store.run(signal)
  const leading = { watchers, noteAnswers: noteAnswers.bind(null, around.proxy.nameServer) }
  const leader = new Leader({ ...own, ...leading, siteOf: id => sites.of(id), clock, log })
  void leader.run(signal)
  for (const lead of [jobs.schedule, parts.autoUpdates.run]) void lead(() => leader.isLeading)
  for (const part of [ingress, restart, monitor, traffic]) void part.run(signal)
  void keepLoginWarning({ keys, version: () => readVersion(root) }, around, signal)
  void followForNginx({ mesh, docker, machineId, log, onListing }, signal)
  for (const address of addresses) await server.listen(address)
  const hasMoved = async (): Promise<boolean> =>
    JSON.stringify(await readEtcd().catch(() => settings)) !== JSON.stringify(settings)
  const status = await serve({ store, server, units, data, imageParts, watchers, hasMoved }, around, signal)
  // Open calls are cut without an error, so that appctl and other machines ask the next daemon.
  await server.close(0)
  images.close()
  await imageParts.records.save()
  return status
}

/** `openParts` returns the parts that keep this machine's containers and data. */
async function openParts(etcd: KeyStoreOptions, around: Surroundings, signal: AbortSignal) {
  const { root, log } = around
  const meshSocket = `${root}/run/mesh.sock`
  const machineId = (await readFile(`${root}/etc/machine-id`, 'utf8')).trim()
  const { keys } = await openEtcd(etcd, log)
  const store = new AppStore({ keys, clock, log })
  const docker = new Docker(`${root}/run/docker.sock`)
  const { sites, monitor, fleet, onListing } = clusterParts(
    { machineId, docker, keys, store },
    around,
    meshSocket,
  )
  const [mesh, users] = [new Mesh(meshSocket), new Users(docker)]
  const machine = { id: machineId, name: around.hostName }
  const data = openData({ root, machine, volumes: docker, log }, { sites, users, store })
  const imageParts = await openImageParts({ machineId, docker, keys, store, fleet, sites }, around, signal)
  const { images, courier, fetch } = imageParts
  let records: BackupRecords | undefined
  const isTrial = () => (records?.isFresh ? records.get('settings')?.isTrial === true : undefined)
  const { ingress, restart, dns } = await servingParts(
    { machineId, keys, store, fleet, isTrial },
    around,
    signal,
  )
  const shared = { machine, keys, etcd, store, fleet, docker, data, users, signal }
  const isAbsent = (id: string): boolean => ingress.absences.values.has(id)
  const dataSafety = await openBackupsAndFailover(
    { ...shared, images: imageParts.forBackups, isAbsent },
    around,
  )
  records = dataSafety.backups.records
  const starting = { images: { fetch }, view: () => fleet.view(), failover: dataSafety.failover }
  const units = new Units({ root, docker, mesh, store, data, monitor, users, ...starting })
  const own = { root, machineId, keys, store, fleet, sites }
  const firewalls = new FirewallWatch(own)
  const jobs = openJobs({ machine, keys, store, fleet, units, isTrial, log }, signal)
  const known = { ...own, ...dataSafety, images, data, courier, ingress, mesh, firewalls, dns, jobs }
  const parts = { ...known, autoUpdates: openAutoUpdates({ ...known, isTrial }, around, signal) }
  return { own, parts, docker, units, monitor, restart, imageParts, onListing }
}

function openData(
  options: Pick<ConstructorParameters<typeof AppData>[0], 'root' | 'machine' | 'volumes' | 'log'>,
  { sites, users, store }: { sites: Sites; users: Users; store: AppStore },
): AppData {
  return new AppData({
    ...options,
    fetchUpload: async seed => sites.upload(seed),
    userOf: service => users.of(service),
    apps: () => store.apps(),
  })
}

/** `clusterParts` returns the three that know the other machines. Each needs another of them. */
function clusterParts(
  own: Pick<MonitorOptions, 'machineId' | 'docker' | 'keys' | 'store'>,
  { root, roundMs, addressOf, log }: Surroundings,
  meshSocket: string,
) {
  const sites: Sites = new Sites(() => fleet, addressOf)
  const monitor: Monitor = new Monitor({
    ...{ ...own, root, clock, roundMs, log },
    view: () => fleet.view(),
    onChange: () => fleet.changed(),
  })
  const unreachable = new Set<string>()
  const fleet: LocalFleet = new LocalFleet({
    unreachable,
    containers: monitor.reports,
    socketPath: `${root}/run/fleet.sock`,
    hostNames: hostNamesFrom(meshSocket),
    lastLines: (unit, id, count) => sites.lastLines(unit, id, count),
    log,
  })
  const onListing = (listing: Listing): void => {
    const changed = unreachableIn(listing).symmetricDifference(unreachable)
    for (const id of changed) if (!unreachable.delete(id)) unreachable.add(id)
    if (changed.size > 0) fleet.changed()
  }
  return { sites, monitor, fleet, onListing }
}

/** `servingParts` returns the proxy, the DNS that leads to it, and the part that stops it for a restart. */
async function servingParts(
  own: Omit<DnsDependencies, 'hasProxy'>,
  around: Surroundings,
  signal: AbortSignal,
) {
  const { root, roundMs, proxy: place, log } = around
  const hasProxy = (id: string): boolean => ingress.view().reports.get(id)?.isInstalled === true
  const dns = openDns({ ...own, hasProxy }, around, signal)
  const ingress: Ingress = new Ingress({
    ...own,
    root,
    clock,
    place,
    dns,
    lookMs: roundMs / POLLS_PER_ROUND,
    log,
  })
  const boot = await bootOf(root)
  const restart = new PlannedRestart({
    ...{ ...own, boot, clock, log, dns },
    absences: ingress.absences,
    proxy: ingress,
    timeFactor: place.timeFactor,
  })
  return { ingress, restart, dns }
}

interface Running {
  store: AppStore
  server: ApiServer
  units: Units
  data: AppData
  imageParts: ImageParts
  watchers: readonly Watcher[]
  /** Tells whether fleet has been given other settings for etcd. */
  hasMoved(): Promise<boolean>
}

/** `serve` does the chores once a round, until the daemon is to exit. */
async function serve(
  { store, server, units, data, imageParts, watchers, hasMoved }: Running,
  { root, roundMs, log }: Surroundings,
  signal: AbortSignal,
): Promise<number> {
  const report = (error: unknown): void => log(describeFailure(error) ?? String(error))
  let [hasApps, neededAt, choresAt] = [false, clock.now(), clock.now()]
  const isIdle = (): boolean => clock.now() - neededAt >= roundMs && server.idleMs >= roundMs
  while (!signal.aborted) {
    await clock.sleep(roundMs / POLLS_PER_ROUND, signal)
    const apps = store.apps()
    if (apps !== undefined)
      hasApps = store.unreadable().size > 0 || apps.values().some(({ head }) => head.phase !== 'removed')
    const isWatching = watchers.some(watcher => watcher.isWanted())
    if (hasApps || isWatching || (await isWantedByFleet(root))) neededAt = clock.now()
    if (signal.aborted || (clock.now() - choresAt < roundMs && !isIdle())) continue
    choresAt = clock.now()
    // Nobody would start the daemon again to remove the images of a plan that is never deployed.
    if (imageParts.records.hasPlans()) neededAt = clock.now()
    const wasIdle = isIdle()
    await units.sweep().catch(report)
    for (const images of imageParts.sweepers) await images.sweep(store).catch(report)
    await data.sweepUploads().catch(report)
    if (wasIdle && isIdle()) break
    if (!(await hasMoved())) continue
    log('fleet has other settings for etcd now; restarting')
    return RESTART_STATUS
  }
  return 0
}

/** fleet starts `APPS_UNIT` only once. A daemon that left while etcd was away would never be started again. */
async function isWantedByFleet(root: string): Promise<boolean> {
  const active = await readIfThere(`${root}/run/fleet/active`)
  return active?.toString().split('\n').includes(APPS_UNIT) ?? false
}
