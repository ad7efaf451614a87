import { mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { describeFailure, errorCode } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readText } from '../../apply/host/machine.ts'
import { NO_METADATA } from '../../metadata/metadata.ts'
import type { Cloud } from '../clouds/cloud.ts'
import { parseSavedCloud } from '../clouds/instance.ts'
import type { Found } from '../source.ts'
import { type CloudOptions, RETRY_HINT, readCloud } from './cloud.ts'
import { lacksAddress } from './drivenetwork.ts'
import { readHint } from './files.ts'
import { newReading, type Reading } from './reading.ts'
import type { Search } from './sources.ts'

export interface CloudBootOptions extends CloudOptions {
  workspace: string
  /** Whether the network is up. */
  network: boolean
}

const FILE = 'cloud.json'
const UUID = '/sys/class/dmi/id/product_uuid'
const SOURCE = 'metadata service'

/**
 * `withCloud` completes a search that has left out the cloud (docs/clouds.md, "At each boot"). The cloud gives keys, name
 * and addresses whichever source has the user data, and its answers are saved for boots without the service.
 */
export async function withCloud(search: Search, options: CloudBootOptions): Promise<Search> {
  if (search.cloud === undefined) return search
  const { row: cloud, isReached } = search.cloud
  const { root = '/', workspace } = options
  const path = join(root, workspace, FILE)
  const text = await readText(path).catch(() => undefined)
  const saved = parseSavedCloud(text, `${cloud.ids[0]} ${(await readHint(join(root, UUID)))?.trim() ?? ''}`)
  if (!options.network) {
    // Keys and name are still on the disk.
    const reading = { ...newReading(cloud.name), networkFiles: saved.instance?.files ?? [] }
    return waiting({ ...search, main: joined(search.main, reading, cloud) }, cloud)
  }
  const { reading, answers } = await readCloud(cloud, { ...options, skipsUserData: !isReached }, saved)
  const named = (line: string) => `${SOURCE}: ${cloud.name}: ${line}`
  const now = `${JSON.stringify({ ...saved, ...answers })}\n`
  const warnings = [...(reading.warnings ?? []), ...(now === text ? [] : await save(path, now))]
  const isCovered = saved.instance !== undefined && !reading.isBroken
  const problems = reading.problems.map(
    line => `${line}; ${isCovered ? 'using its saved answers' : RETRY_HINT}`,
  )
  // A machine with a configuration of its own may be meant to do without the service.
  if (isCovered || !isReached || search.oem !== undefined) warnings.push(...problems.splice(0))
  const had = reading.userData === undefined ? 'no user data' : `${reading.userData.length} bytes`
  return {
    ...search,
    main: joined(search.main, reading, cloud),
    cloud: { ...search.cloud, keys: answers.instance?.keys },
    failures: [...search.failures, ...problems.map(named)],
    warnings: [...(search.warnings ?? []), ...warnings.map(named)],
    trail: [...(search.trail ?? []), named(isReached ? had : 'asked only for keys, name and addresses')],
  }
}

/** The name and the network of an earlier source stay. The cloud knows the addresses better than a drive does. */
function joined(main: Found | undefined, reading: Reading, cloud: Cloud): Found {
  const { place, userData, metadata } = reading
  const own = main?.metadata ?? NO_METADATA
  const files = main?.networkFiles.length ? main.networkFiles : reading.networkFiles
  return {
    ...(main === undefined || userData !== undefined ? { source: SOURCE, place, userData } : main),
    metadata: { ...metadata, ...own, substitutes: { ...own.substitutes, ...metadata.substitutes } },
    networkFiles: [...(cloud.networkFiles ?? []), ...files],
  }
}

/** User data that names an address waits at every boot, since a stopped machine may come back with another. */
function waiting(search: Search, { name }: Cloud): Search {
  const waitsFor = `${SOURCE}: ${name}`
  const result = { waitsFor, ...search, trail: [...(search.trail ?? []), `${waitsFor}: needs the network`] }
  for (const key of ['oem', 'main'] as const) {
    const found = result[key]
    if (found === undefined || !lacksAddress(found, search.machine?.substitutes ?? {})) continue
    result[key] = { ...found, userData: undefined }
    result.trail.push(
      `${found.source}: its user data names an address, and is applied when ${name} has given it`,
    )
  }
  return result
}

/** Returns a warning if the file cannot be written: a full disk must not cost the machine its configuration. */
async function save(path: string, text: string): Promise<string[]> {
  try {
    await mkdir(dirname(path), { recursive: true })
    await replaceFile(path, text, { mode: 0o600 })
    return []
  } catch (error) {
    const reason = describeFailure(error) ?? errorCode(error)
    if (reason === undefined) throw error
    return [`its answers are not saved for a boot without it: ${reason}`]
  }
}
