import { describeFailure } from '#lib/errors.ts'
import type { Warn } from '../../metadata/json.ts'
import { type Metadata, NO_METADATA } from '../../metadata/metadata.ts'
import type { Converted } from '../netconf.ts'
import type { NetworkFile } from '../networkd.ts'
import { shown } from '../shown.ts'

export interface Reading {
  /** `place` names the source, for messages. */
  place: string
  userData?: Uint8Array
  /** Set if the source only names the URL of the user data. */
  userDataUrl?: string
  metadata: Metadata
  networkFiles: NetworkFile[]
  /** One line for each part that cannot be used. */
  problems: string[]
  /** Lines about things that are ignored. Unlike problems, they do not make the run fail. */
  warnings?: string[]
  /** The user data exists but cannot be read. */
  isBroken: boolean
  /** Set if a drive's network cannot be read, or not all of it. */
  hasNetworkProblem?: true
}

const WARNINGS_MAX = 20
/** A hostname of Linux (HOST_NAME_MAX). */
const HOSTNAME = /^[A-Za-z0-9]([A-Za-z0-9.-]{0,62}[A-Za-z0-9])?$/

/** `newReading` returns an empty reading. */
export function newReading(place: string): Reading {
  return { place, metadata: NO_METADATA, networkFiles: [], problems: [], isBroken: false }
}

/** Returns a function that records warnings of a reading, up to a limit. */
export function warnerOf(reading: Reading): Warn {
  return line => {
    reading.warnings ??= []
    const { warnings } = reading
    if (warnings.length < WARNINGS_MAX) warnings.push(shown(line))
    else warnings[WARNINGS_MAX] = 'further warnings are not shown'
  }
}

/** `readPart` reads one part. It records a failure as a problem, so that the other parts still apply. */
export async function readPart<Part>(
  reading: Reading,
  read: () => Promise<Part | undefined>,
): Promise<Part | undefined> {
  try {
    return await read()
  } catch (error) {
    const reason = describeFailure(error)
    if (reason === undefined) throw error
    reading.problems.push(reason)
    return undefined
  }
}

/** `readUserData` reads the user data, and distinguishes unreadable data from none. */
export async function readUserData(
  reading: Reading,
  read: () => Promise<Uint8Array | undefined>,
): Promise<void> {
  const before = reading.problems.length
  const bytes = await readPart(reading, read)
  if (bytes !== undefined && bytes.length > 0) reading.userData = bytes
  reading.isBroken = reading.problems.length > before
}

/** Takes the network that `read` converts, and puts the name of its file before each problem. */
export async function takeNetwork(
  reading: Reading,
  read: () => Promise<[file: string, converted: Converted] | undefined>,
): Promise<void> {
  const before = reading.problems.length
  const [file, converted] = (await readPart(reading, read)) ?? []
  reading.networkFiles = converted?.files ?? []
  for (const problem of converted?.problems ?? []) reading.problems.push(`${file}: ${problem}`)
  if (reading.problems.length > before) reading.hasNetworkProblem = true
}

/** Takes metadata of a source that does not check it by itself. */
export function takeMetadata(reading: Reading, metadata: Partial<Metadata>): void {
  const { hostname, keys = [], ...rest } = metadata
  const isHostname = hostname === undefined || HOSTNAME.test(hostname)
  if (!isHostname) reading.problems.push(`hostname '${shown(hostname)}' is invalid`)
  const lines = keys.filter(key => !/[\0-\x08\x0a-\x1f\x7f]/.test(key))
  if (lines.length < keys.length) reading.problems.push('a public key contains control characters')
  reading.metadata = {
    ...NO_METADATA,
    ...rest,
    ...(hostname !== undefined && isHostname ? { hostname } : {}),
    keys: lines,
  }
}
