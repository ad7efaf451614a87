import type { LookupFunction } from 'node:net'
import { join, resolve } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { type Runner, runProgram } from '../../apply/host/machine.ts'
import type { Metadata } from '../../metadata/metadata.ts'
import type { Card } from '../cards.ts'
import type { Cloud } from '../clouds/cloud.ts'
import { cloudNamed } from '../clouds/table.ts'
import {
  type Candidate,
  type Explicit,
  explicitPlaces,
  type Facts,
  FIRMWARE_METADATA,
  type Found,
  firmwarePath,
  isDrive,
  mayLackDrive,
  needsNetwork,
  OEM,
  placesToTry,
} from '../source.ts'
import { decodeCustomData } from '../waagent.ts'
import { readCloud } from './cloud.ts'
import { readConfigDrive, readMounted } from './configdrive.ts'
import { DRIVE_IS_LATE, readCards, waitForDrives } from './devices.ts'
import { gatherFacts } from './facts.ts'
import { type FetchTiming, fetchUrl, shownUrl } from './fetch.ts'
import { readBounded, USER_DATA_BYTES_MAX } from './files.ts'
import { readFirmware, readFirmwareMetadata } from './fwcfg.ts'
import { readEc2 } from './metadata.ts'
import { isNoCloud, readNoCloud } from './nocloud.ts'
import { newReading, type Reading, readUserData } from './reading.ts'
import type { ServiceOptions } from './service.ts'
import { OVF_FILE, readGuestinfoByProgram, readOvfFile } from './vmware.ts'

export interface SearchOptions extends Pick<ServiceOptions, 'reach'> {
  /** `/`, or a folder that replaces it in tests. Paths that a flag names are not below it. */
  root?: string
  /** Whether the network is up; without it, the search ends at the first place that needs it. */
  network: boolean
  /** Only these places, if any are named; and no OEM. */
  explicit?: readonly Explicit[]
  /** Set if a cloud is only noted in the result, and left to `withCloud`. */
  defersCloud?: boolean
  /** Receives a line for each place examined. */
  log: (line: string) => void
  run?: Runner
  facts?: Facts
  timing?: Partial<FetchTiming> | undefined
  /** The name resolver; by default the system's. */
  lookup?: LookupFunction | undefined
  /** The timeout for a local place, so that an unresponsive drive cannot block the search. */
  localMs?: number
  /** The longest wait for udev to probe the drives. */
  drivesMs?: number
  signal?: AbortSignal | undefined
}

export interface Search {
  facts: Facts
  /** The OEM configuration, which is applied first and in addition. */
  oem?: Found
  /** The configuration of the machine: of the first source that has user data, or else metadata. */
  main?: Found
  /** The metadata from QEMU's firmware, when `main` is of another source or there is none. */
  machine?: Metadata
  /** The place to query once the network is up. Later sources are ignored until then. */
  waitsFor?: string
  /** Sources that are there and cannot be read as they are, one line each. */
  failures: string[]
  /** Lines about things in the sources that are ignored. */
  warnings?: string[]
  /** For the journal: a line for each source, with what it had or why it was skipped. */
  trail?: string[]
  /** Set if there is a config drive or a NoCloud drive: whether its network could be read. */
  drive?: 'read' | 'damaged'
  /** The cloud of a search with `defersCloud`. */
  cloud?: {
    row: Cloud
    /** Whether its user data counts, since no earlier source has any. */
    isReached: boolean
    /** Its keys, once they are known. */
    keys?: string[] | undefined
  }
}

const LOCAL_MS = 30_000

/**
 * Looks for the configuration of a machine, in the order of `SOURCES`. The first source with user data wins, and
 * nothing of another is mixed in. A source whose user data is there and cannot be read ends the search: it was meant
 * to override the later sources.
 */
export async function findConfig(options: SearchOptions): Promise<Search> {
  const { explicit = [] } = options
  const search = await beginSearch(options)
  const { facts } = search
  const isExplicit = explicit.length > 0
  const { candidates, without } = isExplicit ? explicitPlaces(explicit, facts) : placesToTry(facts)
  for (const line of without) note(line, search, options)
  if (isExplicit && candidates.length === 0) search.failures.push(...without)
  if (!isExplicit) await findOem(search, options)
  const row = cloudNamed(candidates.find(({ kind }) => kind === 'cloud')?.argument)
  if (row !== undefined && options.defersCloud) search.cloud = { row, isReached: false }
  const main = await findMain(candidates, search, options)
  if (row?.hasFullDrive && search.drive !== undefined && !search.cloud?.isReached) delete search.cloud
  if (main !== undefined) search.main = main
  if (!isExplicit && main?.source !== 'fw_cfg' && facts.paths.has(firmwarePath(FIRMWARE_METADATA)))
    await findMachine(search, options)
  return search
}

async function beginSearch({ root = '/', network, drivesMs, facts }: SearchOptions): Promise<Search> {
  const search: Search = { facts: facts ?? (await gatherFacts(root)), failures: [] }
  if (facts !== undefined || network || !mayLackDrive(search.facts)) return search
  const isProbed = await waitForDrives(root, drivesMs)
  search.facts = await gatherFacts(root)
  if (!isProbed && mayLackDrive(search.facts)) search.warnings = [DRIVE_IS_LATE]
  return search
}

function note(line: string, search: Search, { log }: SearchOptions): void {
  search.trail = [...(search.trail ?? []), line]
  log(line)
}

async function findMachine(search: Search, options: SearchOptions): Promise<void> {
  const reading = newReading('fw_cfg')
  await readFirmwareMetadata(reading, options.root)
  search.machine = reading.metadata
  addWarnings(search, 'fw_cfg', reading)
  // The search may already have reported these problems, unless it ended earlier.
  for (const line of reading.problems.map(problem => `fw_cfg: ${problem}`)) {
    if (search.failures.includes(line)) continue
    search.failures.push(line)
    options.log(line)
  }
}

/** The firmware's metadata may be read twice, and is warned of once. */
function addWarnings(search: Search, source: string, { warnings }: Reading): void {
  if (warnings === undefined) return
  const lines = warnings.map(line => (source === 'flag' ? line : `${source}: ${line}`))
  search.warnings = [...new Set([...(search.warnings ?? []), ...lines])]
}

async function findOem(search: Search, options: SearchOptions): Promise<void> {
  const places = OEM.places(search.facts)
  if (typeof places === 'string') return note(`OEM: ${places}`, search, options)
  for (const candidate of places) {
    const reading = await readPlace(candidate, search, options)
    if (reading?.userData !== undefined) search.oem = foundOf(candidate, reading)
  }
}

async function findMain(
  candidates: readonly Candidate[],
  search: Search,
  options: SearchOptions,
): Promise<Found | undefined> {
  let metadataOnly: Found | undefined
  for (const [index, candidate] of candidates.entries()) {
    const waits = () => {
      search.waitsFor = `${candidate.source}: ${shownUrl(candidate.argument)}`
      note(`${search.waitsFor}: needs the network`, search, options)
      return undefined
    }
    if (candidate.kind === 'cloud' && search.cloud !== undefined) {
      search.cloud.isReached = true
      break
    }
    if (needsNetwork(candidate) && !options.network) return waits()
    const reading = await readPlace(candidate, search, options)
    if (isDrive(candidate.source) && (metadataOnly === undefined || reading?.userData !== undefined))
      search.drive = reading === undefined || reading.hasNetworkProblem ? 'damaged' : 'read'
    if (reading === undefined || reading.userData !== undefined || reading.isBroken)
      for (const { source, argument } of candidates.slice(index + 1))
        note(
          `${source}: ${shownUrl(argument)}: skipped, since ${candidate.source} comes first`,
          search,
          options,
        )
    if (reading === undefined) return metadataOnly
    const found = foundOf(candidate, reading)
    if (reading.userData !== undefined) return found
    if (hasMetadata(found)) metadataOnly ??= found
    if (reading.userDataUrl !== undefined) return waits()
    if (reading.isBroken) break
  }
  return metadataOnly
}

/** `readPlace` reads a place and any URL it names, and reports problems. It returns undefined if all reading failed. */
async function readPlace(
  candidate: Candidate,
  search: Search,
  options: SearchOptions,
): Promise<Reading | undefined> {
  const { source } = candidate
  const tell = (problem: string) => {
    // The text may quote programs and servers, so remove control characters.
    const text = problem.replace(/[\0-\x1f\x7f]+/g, ' ')
    // A problem with a flag's place already names that place.
    const line = source === 'flag' ? text : `${source}: ${text}`
    search.failures.push(line)
    options.log(line)
  }
  const warn = (line: string) => {
    search.warnings = [...(search.warnings ?? []), line]
  }
  try {
    const cards =
      isDrive(source) || candidate.kind === 'directory' ? await readCards(options.root, { warn }) : []
    const reading = needsNetwork(candidate)
      ? await read(candidate, cards, options)
      : await withDeadline(read(candidate, cards, options), options.localMs ?? LOCAL_MS)
    for (const problem of isDrive(source) ? withOneDamage(reading) : reading.problems) tell(problem)
    addWarnings(search, source, reading)
    const url = reading.userDataUrl
    if (url !== undefined && options.network) {
      const { place, userData, isBroken, problems } = await readUrl(url, options)
      for (const problem of problems) tell(problem)
      delete reading.userDataUrl
      Object.assign(reading, { place, isBroken }, userData === undefined ? {} : { userData })
    }
    const length = reading.userData?.length
    const had = length === undefined ? 'no user data' : `${length} bytes`
    note(`${source}: ${reading.place}: ${had}`, search, options)
    return reading
  } catch (error) {
    const reason = describeFailure(error)
    if (reason === undefined) throw error
    tell(reason)
    return undefined
  }
}

/** Each file of a drive that is cut off fails in the same way, and one line says it for all. */
function withOneDamage({ place, problems }: Reading): string[] {
  const others = problems.filter(problem => !problem.endsWith('(EIO)'))
  if (others.length === problems.length) return problems
  return [`${place}: cannot be read: the drive is truncated or damaged; recreate it`, ...others]
}

async function read(
  { source, kind, argument }: Candidate,
  cards: readonly Card[],
  options: SearchOptions,
): Promise<Reading> {
  const { root = '/', run = runProgram } = options
  const path = source === 'flag' ? resolve(argument) : join(root, argument)
  switch (kind) {
    case 'file':
      return await readFile(path, argument)
    case 'url':
      return await readUrl(argument, options)
    case 'firmware':
      return await readFirmware(root)
    case 'guestinfo':
      return await readGuestinfoByProgram(root, run)
    case 'ovf':
      return await readOvfFile(path, argument)
    case 'ovf-drive':
      return await readMounted({ source: argument, isShare: false, what: 'disc' }, root, run, folder =>
        readOvfFile(join(folder, OVF_FILE), OVF_FILE),
      )
    case 'directory':
      return await ((await isNoCloud(path)) ? readNoCloud : readConfigDrive)(path, argument, cards)
    case 'drive':
    case 'share': {
      const drive = { source: argument, isShare: kind === 'share', what: kind }
      return await readMounted(drive, root, run, folder => readConfigDrive(folder, argument, cards))
    }
    case 'nocloud':
      return await readMounted({ source: argument, isShare: false, what: 'drive' }, root, run, folder =>
        readNoCloud(folder, argument, cards),
      )
    case 'ec2':
      return await readEc2(argument, fetchOptions(options))
    case 'cloud':
      return (await readCloud(cloudNamed(argument)!, options)).reading
    case 'waagent':
      return await readCustomData(join(path, 'CustomData'), join(argument, 'CustomData'))
  }
}

async function readFile(path: string, place: string): Promise<Reading> {
  const reading = newReading(place)
  const bytes = await readBounded(path, USER_DATA_BYTES_MAX, place)
  if (bytes === undefined) throw new UserError(`${place}: no such file or directory`)
  if (bytes.length > 0) reading.userData = bytes
  return reading
}

async function readCustomData(path: string, place: string): Promise<Reading> {
  const reading = await readFile(path, place)
  if (reading.userData !== undefined) reading.userData = decodeCustomData(reading.userData)
  return reading
}

async function readUrl(url: string, options: SearchOptions): Promise<Reading> {
  const reading = newReading(shownUrl(url))
  await readUserData(reading, () =>
    fetchUrl(url, { ...fetchOptions(options), bytesMax: USER_DATA_BYTES_MAX }),
  )
  return reading
}

function fetchOptions({ timing, signal, lookup, log }: SearchOptions) {
  return { log, lookup, timing, signal }
}

function foundOf({ source }: Candidate, { place, userData, metadata, networkFiles }: Reading): Found {
  return { source, place, userData, metadata, networkFiles }
}

function hasMetadata({ metadata, networkFiles }: Found): boolean {
  const { hostname, keys, substitutes, network, etcdRejoin, updateGroup } = metadata
  const isEmpty = hostname === undefined && updateGroup === undefined && etcdRejoin === undefined
  return !isEmpty || keys.length + network.length + networkFiles.length + Object.keys(substitutes).length > 0
}

async function withDeadline<Result>(work: Promise<Result>, ms: number): Promise<Result> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new UserError(`does not answer within ${ms / 1000} s`)), ms)
  })
  try {
    return await Promise.race([work, late])
  } finally {
    clearTimeout(timer)
  }
}
