// The routes about machines: #lib/apps/machines.ts lists them.

import { appendFile, readFile, statfs } from 'node:fs/promises'
import { json } from 'node:stream/consumers'
import { namespacesOf } from '#lib/apps/logs/namespaces.ts'
import { FACTS_MS_MAX, type MachineFacts, type MachinesBody } from '#lib/apps/machines.ts'
import { errorCode } from '#lib/errors.ts'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { containersMemoryLeft } from '#lib/host/containers-slice.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { loadConf } from '#lib/update-conf/host/file.ts'
import { readConf } from '#lib/update-conf/read.ts'
import { holdersIn, LOCK_FOLDER, nextWindow, STATUS_FILE } from '../../../locksmith/client.ts'
import type { LogJournal } from '../../logs/journal.ts'
import { type FleetView, SiteAway } from '../../world.ts'
import { Refusal } from '../refusal.ts'
import { away, open, type Peer } from './call.ts'
import type { Exchange } from './exchange.ts'
import { readReport } from './fixes.ts'
import type { Route } from './server.ts'

/** Each may be on a disk of its own. */
const DATA_FOLDERS = ['/var', '/var/lib/docker', '/var/lib/apps']
const UPDATE_CONFS = ['/etc/coreos/update.conf', '/usr/share/coreos/update.conf']
const UPDATE_STATUS = '/run/update_engine/status.json'
/** The file stays empty, so after its creation the probe writes nothing to the disk. */
const WRITE_PROBE = '/var/lib/.appd-probe'
const UNIT_NAME = /^[\w:.@\\-]{1,255}$/
/** This ID names the machine that is asked, so that no request goes round in a circle. */
export const SELF = 'self'
/** By these a plan tells this release from an older one. */
const KNOWN = { knowsJobs: true, knowsAutoUpdate: true }

export interface MachineParts {
  /** Goes before each path. */
  root: string
  machineId: string
  keys: Pick<KeyStore, 'get'>
  fleet: { look(): Promise<FleetView> }
  sites: { peer(machineId: string): Peer }
  window?(): Promise<Pick<MachineFacts, 'rebootWindow' | 'windowLeftMs'>>
  journal: {
    entries(query: {
      matches: string[]
      namespaces?: string[]
      from: { last: number }
      follow: boolean
      signal: AbortSignal
    }): AsyncIterable<{ text(field: string): string | undefined; realtime?: bigint }>
    logs?: LogJournal
  }
}

/** `machineRoutes` serves the facts and journals of this machine, and passes on those of the others. */
export function machineRoutes(parts: MachineParts): Route[] {
  const isOwn = (id: string): boolean => id === SELF || id === parts.machineId
  const peerOf = async (id: string): Promise<Peer> => {
    await parts.fleet.look()
    return parts.sites.peer(id)
  }
  return [
    {
      method: 'GET',
      path: '/v1/machines',
      answer: async exchange => exchange.send(await machineListing(parts)),
    },
    {
      method: 'GET',
      path: '/v1/machines/*',
      async answer(exchange, id) {
        const isBrief = exchange.query.has('brief')
        if (!isOwn(id!)) return exchange.send(await askFacts(await peerOf(id!), { isBrief }))
        const window = isBrief ? {} : await parts.window?.()
        return exchange.send({ ...(await readFacts(parts.root)), ...window, ...KNOWN })
      },
    },
    {
      method: 'GET',
      path: '/v1/machines/*/journal/*',
      async answer(exchange, id, unit) {
        const lines = exchange.query.get('lines') ?? ''
        if (!UNIT_NAME.test(unit!)) throw new Refusal(400, "the unit's name is invalid")
        if (!/^\d{1,6}$/.test(lines)) throw new Refusal(400, 'lines must be a number below a million')
        if (isOwn(id!)) return await follow(parts, unit!, Number(lines), exchange)
        const path = `/v1/machines/${SELF}/journal/${encodeURIComponent(unit!)}?lines=${lines}`
        const answer = await open({ ...(await peerOf(id!)), signal: exchange.signal }, 'GET', path)
        await exchange.archive(answer, 'application/x-ndjson')
      },
    },
  ]
}

/** `machineListing` answers `GET /v1/machines`. */
export async function machineListing({
  fleet,
  keys,
}: Pick<MachineParts, 'fleet' | 'keys'>): Promise<MachinesBody> {
  const { machines } = await fleet.look()
  const lock = await keys
    .get(LOCK_FOLDER, { recursive: true }, AbortSignal.timeout(FACTS_MS_MAX))
    .catch(error => {
      // No machine has taken the lock yet, or fleet's user may not read it.
      if (hasCode(error, ErrorCode.keyNotFound) || hasCode(error, ErrorCode.unauthorized)) return undefined
      throw error
    })
  const report = await readReport(keys)
  return {
    names: Object.fromEntries(machines.values().map(({ id, name }) => [id, name])),
    lockHolders: lock === undefined ? [] : holdersIn(lock.node),
    ...(report && { report }),
  }
}

/** `unlockedMachines` names the machines that restart without the lock. One that does not answer is left out. */
export async function unlockedMachines({
  fleet,
  sites,
}: Pick<MachineParts, 'fleet' | 'sites'>): Promise<string[]> {
  const { machines } = await fleet.look()
  if (machines.size < 2) return []
  const ask = async ({ id, name }: { id: string; name: string }): Promise<string[]> =>
    (await askFacts(sites.peer(id))).rebootStrategy === 'reboot' ? [name] : []
  const answers = await Promise.all(machines.values().map(machine => ask(machine).catch(() => [])))
  return answers.flat().sort()
}

/** `machineVersions` returns the version of each machine that answers. */
export async function machineVersions({
  fleet,
  sites,
}: Pick<MachineParts, 'fleet' | 'sites'>): Promise<string[]> {
  const { machines } = await fleet.look()
  const ask = async (id: string): Promise<string[]> => [(await askFacts(sites.peer(id))).version ?? '']
  return (await Promise.all(machines.keys().map(id => ask(id).catch(() => [])))).flat()
}

/** `readVersion` returns this machine's version, or `''` if it cannot be read. */
export async function readVersion(root: string): Promise<string> {
  const text = await readFile(`${root}/usr/lib/os-release`, 'utf8').catch(() => '')
  return /^VERSION_ID="?([^"\n]+)/m.exec(text)?.[1] ?? ''
}

/** `factsOfMachines` returns the facts of each machine that answers, by its name. */
export async function factsOfMachines({
  fleet,
  sites,
}: Pick<MachineParts, 'fleet' | 'sites'>): Promise<Map<string, MachineFacts>> {
  const { machines } = await fleet.look()
  const answers = await Promise.allSettled(
    machines.values().map(async ({ id, name }) => [name, await askFacts(sites.peer(id))] as const),
  )
  return new Map(answers.flatMap(answer => (answer.status === 'fulfilled' ? [answer.value] : [])))
}

/**
 * `askFacts` asks another machine. With `isBrief` that does not ask systemd for its reboot window, which on a busy
 * machine takes half the time that the answer may take.
 *
 * @throws SiteAway, Refusal
 */
export async function askFacts(peer: Peer, { isBrief = false } = {}): Promise<MachineFacts> {
  const path = `/v1/machines/${SELF}${isBrief ? '?brief' : ''}`
  const signal = AbortSignal.timeout(FACTS_MS_MAX)
  try {
    return (await json(await open({ ...peer, signal }, 'GET', path))) as MachineFacts
  } catch (error) {
    if (signal.aborted) throw away(peer.name, new Error(`it was silent for ${FACTS_MS_MAX / 1000} s`))
    throw error instanceof Refusal || error instanceof SiteAway ? error : away(peer.name, error)
  }
}

async function follow(
  { journal }: MachineParts,
  unit: string,
  last: number,
  exchange: Exchange,
): Promise<void> {
  // The lines of systemd about the unit say how it ended.
  const matches = [`_SYSTEMD_UNIT=${unit}`, '+', '_PID=1', `UNIT=${unit}`]
  await exchange.lines(async progress => {
    const query = { matches, namespaces: namespacesOf(unit), from: { last } }
    for await (const entry of journal.entries({ ...query, follow: true, signal: exchange.signal })) {
      for (const line of (entry.text('MESSAGE') ?? '').split('\n'))
        progress(`${(entry.realtime ?? 0n) / 1000n} ${line}`)
      await exchange.drained()
    }
    return {}
  })
}

/** `readFacts` leaves out a fact whose file is missing or damaged, so that it hides no other. */
export async function readFacts(root: string): Promise<MachineFacts> {
  const read = <T>(path: string, parse: (text: string) => T): Promise<T | undefined> =>
    readFile(root + path, 'utf8')
      .then(parse)
      .catch(() => undefined)
  const [version, memory, disk, update, fellBack, reboots, restart, failing, stateFault] = await Promise.all([
    readVersion(root),
    readMemory(root),
    fullestDisk(root),
    read(UPDATE_STATUS, text => {
      const { operation = 'IDLE', newVersion = '', progress = 0, reason = '', hasFailed } = JSON.parse(text)
      const texts = { operation: `${operation}`, newVersion: `${newVersion}`, reason: `${reason}` }
      return { ...texts, progress: Number(progress) || 0, hasFailed: hasFailed === true }
    }),
    read('/var/lib/update_engine/outcome.json', text => {
      const { outcome, version, reason = '', willRetry } = JSON.parse(text)
      const more = willRetry === true ? { willRetry } : {}
      return outcome === 'fell-back' ? { version: `${version}`, reason: `${reason}`, ...more } : undefined
    }),
    rebootsOf(root).catch(() => undefined),
    read(STATUS_FILE, text => text.trim()),
    read(UPDATE_STATUS, text => 1000 * Number(JSON.parse(text).failingSince)),
    stateFaultOf(root),
  ])
  const load = await loadOf(root).catch(() => undefined)
  return {
    ...(version && { version }),
    ...(load && { load }),
    ...(memory && { memory }),
    ...(disk && { disk }),
    ...(update && { update }),
    ...(fellBack && { fellBack }),
    ...reboots,
    ...(restart && { restart }),
    ...(failing && { updatesFailSince: failing }),
    ...(stateFault && { stateFault }),
  }
}

async function loadOf(root: string): Promise<MachineFacts['load']> {
  const average = Number.parseFloat(await readFile(`${root}/proc/loadavg`, 'utf8'))
  const processors = (await readFile(`${root}/proc/stat`, 'utf8')).match(/^cpu\d/gm)?.length
  return average >= 0 && processors !== undefined ? { average, processors } : undefined
}

/** After an error ext4 may refuse writes while /proc/mounts still says `rw`, so a file is opened for writing. */
async function stateFaultOf(root: string): Promise<MachineFacts['stateFault']> {
  const lost = await readFile(`${root}/run/orlop/state-lost`, 'utf8').catch(() => undefined)
  if (lost !== undefined) return { kind: 'lost', why: lost.trim() }
  const code = await appendFile(root + WRITE_PROBE, '').catch(errorCode)
  if (code !== 'EROFS' && code !== 'EIO') return undefined
  return {
    kind: 'read-only',
    why: `a write fails with ${code}; see fleetctl ssh ${thisMachine()} journalctl -k`,
  }
}

/** `readUpdateConf` returns the variables of the files that locksmithd reads, or undefined if there is none. */
export async function readUpdateConf(root: string): Promise<Record<string, string> | undefined> {
  const files = (await Promise.all(UPDATE_CONFS.map(path => loadConf(root + path)))).filter(
    one => one !== undefined,
  )
  if (files.length === 0) return undefined
  return Object.fromEntries([...readConf(files).entries].map(([key, { value }]) => [key, value]))
}

async function rebootsOf(
  root: string,
): Promise<Pick<MachineFacts, 'rebootStrategy' | 'rebootWindow'> | undefined> {
  const env = await readUpdateConf(root)
  if (env === undefined) return undefined
  const rebootWindow = nextWindow(env, new Date())
  return {
    rebootStrategy: env.REBOOT_STRATEGY?.trim().toLowerCase() || 'reboot',
    ...(rebootWindow && { rebootWindow }),
  }
}

/** Memory that containers may not take counts as used, or a machine would not look full when they run out. */
/** `readMemory` counts as used what containers cannot get. It returns undefined if that cannot be read. */
export async function readMemory(root: string): Promise<MachineFacts['memory']> {
  const meminfo = await readFile(`${root}/proc/meminfo`, 'utf8').catch(() => '')
  return memoryOf(meminfo, await containersMemoryLeft(root))
}

function memoryOf(meminfo: string, containersLeft: number): MachineFacts['memory'] {
  const [totalBytes = 0, available = 0] = ['MemTotal', 'MemAvailable'].map(
    name => 1024 * Number(new RegExp(`^${name}: +(\\d+) kB`, 'm').exec(meminfo)?.[1]),
  )
  const usedBytes = totalBytes - Math.min(available, containersLeft)
  return totalBytes > 0 && available >= 0 ? { usedBytes, totalBytes } : undefined
}

async function fullestDisk(root: string): Promise<MachineFacts['disk']> {
  let fullest: MachineFacts['disk']
  for (const path of DATA_FOLDERS) {
    const { blocks = 0, bfree = 0, bavail = 0, bsize = 0 } = (await statfs(root + path).catch(() => {})) ?? {}
    // As in df, the blocks that are reserved for root count as neither used nor free.
    const [usedBytes, totalBytes] = [(blocks - bfree) * bsize, (blocks - bfree + bavail) * bsize]
    if (totalBytes === 0 || totalBytes === fullest?.totalBytes) continue
    if (fullest === undefined || usedBytes / totalBytes > fullest.usedBytes / fullest.totalBytes)
      fullest = { path, usedBytes, totalBytes }
  }
  return fullest
}
