import { type Runner, runProgram } from '../../apply/host/machine.ts'
import type { Warn } from '../../metadata/json.ts'
import type { Cloud } from '../clouds/cloud.ts'
import { askInstance, type SavedCloud } from '../clouds/instance.ts'
import { readMounted } from './configdrive.ts'
import { loadedDiscs, readCards } from './devices.ts'
import { readInside, USER_DATA_BYTES_MAX } from './files.ts'
import { newReading, type Reading, readPart, warnerOf } from './reading.ts'
import { Service, type ServiceOptions } from './service.ts'

export interface CloudOptions extends ServiceOptions {
  /** `/`, or a folder that replaces it in tests. */
  root?: string
  run?: Runner
  /** Set if another source has the user data. */
  skipsUserData?: boolean
}

type Answers = Omit<SavedCloud, 'version' | 'owner'>

export const RETRY_HINT = "to retry, run 'sudo systemctl restart coreos-cloudinit-network'"
/** The wait of a machine that has saved answers. It is short because etcd and fleet start only afterwards. */
const SAVED_DEADLINE_MS = 20_000

/**
 * Asks a cloud's service. A part that cannot be read is a problem of the reading, and is taken from `saved`.
 *
 * @returns also the answers to save
 */
export async function readCloud(
  cloud: Cloud,
  options: CloudOptions,
  saved: Answers = {},
): Promise<{ reading: Reading; answers: Answers }> {
  const { skipsUserData = false } = options
  const isSaved = saved.instance !== undefined && (skipsUserData || saved.userData !== undefined)
  const timing = { ...(isSaved ? { deadlineMs: SAVED_DEADLINE_MS } : {}), ...options.timing }
  const reading = newReading(cloud.name)
  const warn = warnerOf(reading)
  const service = new Service(cloud, { ...options, timing, cards: await readCards(options.root, { warn }) })
  const answers = { ...saved }
  const encoded = async (read: () => Promise<Uint8Array | undefined>) => {
    const bytes = await readPart(reading, read)
    return bytes && Buffer.from(bytes).toString('base64')
  }
  const instance = await readPart(reading, () => service.run(session => askInstance(cloud, session), warn))
  if (instance !== undefined) answers.instance = { files: saved.instance?.files ?? [], ...instance }
  if (!skipsUserData) {
    // After invalid metadata, a new machine tries once: its user data may have the keys that let somebody in.
    const tries = instance === undefined ? 1 : undefined
    if (instance !== undefined || !isSaved)
      answers.userData =
        (await encoded(() => service.run(cloud.userData, undefined, tries))) ?? saved.userData
    answers.discData ??= await encoded(() => readDisc(cloud, options, warn))
    const userData = answers.userData === '' ? answers.discData : answers.userData
    if (userData) reading.userData = Buffer.from(userData, 'base64')
    reading.isBroken = !userData && reading.problems.length > 0 && !isSaved
  }
  const { files = [], ...metadata } = answers.instance ?? {}
  reading.metadata = { ...reading.metadata, ...metadata }
  reading.networkFiles = files
  // Further problems follow from the first.
  reading.problems.splice(1)
  return { reading, answers }
}

async function readDisc(
  { discFile }: Cloud,
  options: CloudOptions,
  warn: Warn,
): Promise<Uint8Array | undefined> {
  const { root = '/', run = runProgram } = options
  if (discFile === undefined) return undefined
  for (const disc of await loadedDiscs(root, { warn })) {
    // Linux shows the names of a plain ISO 9660 in lower case.
    const bytes = await readMounted(
      { ...disc, isShare: false, what: 'disc' },
      root,
      run,
      async folder =>
        (await readInside(folder, discFile, USER_DATA_BYTES_MAX)) ??
        readInside(folder, discFile.toLowerCase(), USER_DATA_BYTES_MAX),
    )
    if (bytes !== undefined) return bytes
  }
  return undefined
}

/** Tells a cloud that wants to know it that the machine has booted. Returns a line if that fails. */
export async function reportReady(cloud: Cloud, options: ServiceOptions): Promise<string[]> {
  const { name, ready } = cloud
  if (ready === undefined) return []
  const reading = newReading(name)
  await readPart(reading, () => new Service(ready.endpoint ?? cloud, options).send(ready.message))
  if (reading.problems.length === 0) options.log?.(`${name}: reported ready`)
  return reading.problems.map(problem => `${name}: cannot report ready: ${problem}; ${RETRY_HINT}`)
}
