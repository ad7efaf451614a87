import { mkdir } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { errorCode, UserError } from '#lib/errors.ts'
import { plainText } from '#lib/fleet/text.ts'
import { readBounded } from '#lib/host/text.ts'
import { textOf } from '#lib/text/decode.ts'
import { TIME_FACTOR_FILE } from '#lib/time/factor.ts'
import { readJson, writeJson } from '../../machine/host/service.ts'
import type { MachineOptions } from '../../machine/plan.ts'
import { startSwitch, stopSwitch } from '../../switch/host/start.ts'
import { type ClusterConfig, CONFIG_BYTES_MAX, DEFAULT_CONFIG, parseConfig } from '../config.ts'
import { DOMAIN, HOST_ADDRESS, type Member, memberMetadata, memberNamed, planMembers } from '../members.ts'
import { emulatedPace, fillToken, isRegistered, needsToken } from '../userdata.ts'
import { Discovery } from './discovery.ts'

export interface ClusterPlaces {
  /** Folder of this user's state; the cluster gets a folder in it, beside `machines`. */
  home: string
  /** The repository. */
  root: string
  /** The config that the user named. It must exist. */
  config?: string | undefined
  /** The config to use otherwise, if it exists. */
  defaultConfig: string
}

/** The cluster state that persists between commands. */
interface ClusterRecord {
  version: 1
  /** The token that its members find one another by. */
  token?: string
  /** The cluster size for which the token was issued. */
  tokenSize?: number
  /**
   * Machines that must join the existing cluster instead of founding it, because they were recreated or added later.
   */
  late: string[]
}

const FOLDER = 'cluster'
const USER_DATA_BYTES_MAX = 1024 * 1024
const GZIP = [0x1f, 0x8b]
const SAMPLE = 'image/examples/user-data'
/** Name of the user-data in the firmware of a machine. */
export const USER_DATA_NAME = 'opt/io.orlop/config'
const METADATA_NAME = 'opt/io.orlop/metadata'
/** The environment file that etcd.service reads before it starts. */
const ETCD_ENVIRONMENT = '/run/etcd.env'
/** Code that an emulated processor meets for the first time takes at least so many times as long. */
const EMULATED_TIME_FACTOR = 6

/** The machines of this user that form a cluster, with what they share. */
export class Cluster {
  readonly config: ClusterConfig
  /** Notes on the config lines that have no effect. */
  readonly notes: readonly string[]
  readonly #places: ClusterPlaces
  readonly #userDataPath: string
  readonly #discovery: Discovery

  private constructor(places: ClusterPlaces, config: ClusterConfig, notes: string[], userDataPath: string) {
    this.#places = places
    this.config = config
    this.notes = notes
    this.#userDataPath = userDataPath
    this.#discovery = new Discovery(join(this.folder, 'discovery'))
  }

  /**
   * Reads the config.
   *
   * @throws UserError when it is wrong, or is not there though it was named
   */
  static async open(places: ClusterPlaces): Promise<Cluster> {
    const path = places.config ?? places.defaultConfig
    const text = await readConfig(path, places.config !== undefined)
    const { config, notes } =
      text === undefined ? { config: DEFAULT_CONFIG, notes: [] } : parseConfig(text, path)
    const userData =
      config.userData === undefined ? join(places.root, SAMPLE) : resolve(dirname(path), config.userData)
    return new Cluster(places, config, notes, userData)
  }

  /** The folder for cluster state that belongs to no single machine. */
  get folder(): string {
    return join(this.#places.home, FOLDER)
  }

  /** The machines that the config asks for, or so many of them. */
  members(count = this.config.numInstances): Member[] {
    return planMembers({ ...this.config, numInstances: count })
  }

  /** The machine of this name; undefined when it is not a name in this cluster. */
  member(name: string): Member | undefined {
    return memberNamed(this.config, name)
  }

  /** The user-data before a token is filled in. */
  async userData(path = this.#userDataPath): Promise<string> {
    try {
      const bytes = await readBounded(path, { bytesMax: USER_DATA_BYTES_MAX })
      return textOf(unpacked(bytes, path), path)
    } catch (error) {
      if (errorCode(error) === 'ENOENT') throw new UserError(`${path}: no such user-data file`)
      throw error
    }
  }

  /** `isSample` tells whether the user-data is the one that comes with Orlop. */
  isSample(path = this.#userDataPath): boolean {
    return path === join(this.#places.root, SAMPLE)
  }

  /**
   * Starts the shared services, and returns each machine's start options other than its disk.
   *
   * @param count how many machines a new cluster is for
   * @param fresh names of machines that begin with an empty disk
   * @param isEmulated whether they run without KVM
   */
  async prepare(
    members: readonly Member[],
    userData: string,
    { count, fresh, isEmulated }: { count: number; fresh: readonly string[]; isEmulated: boolean },
  ): Promise<Map<string, Partial<MachineOptions>>> {
    const known = new Map([...this.members(), ...this.members(count), ...members].map(one => [one.name, one]))
    await this.#openSwitch([...known.values()])
    const record = await this.#record()
    const text = needsToken(userData) ? await this.#fill(userData, record, { count, fresh }) : userData
    const pace = isEmulated ? emulatedPace(userData) : undefined
    const guestFiles = pace === undefined ? [] : [{ path: ETCD_ENVIRONMENT, mode: '0644', content: pace }]
    if (isEmulated)
      guestFiles.push({ path: TIME_FACTOR_FILE, mode: '0644', content: `${EMULATED_TIME_FACTOR}\n` })
    return new Map(
      members.map(member => [
        member.name,
        {
          switchPort: { socket: `../../cluster/switch/${member.name}.sock`, mac: member.mac },
          address: member.address,
          forwards: member.forwards,
          guestFiles,
          firmwareFiles: {
            [USER_DATA_NAME]: text,
            [METADATA_NAME]: memberMetadata(member, {
              late: record.late.includes(member.name) ? [...known.values()] : undefined,
              channel: this.config.updateChannel,
            }),
          },
        },
      ]),
    )
  }

  /** Starts the shared services for machines that resume. */
  async share(members: readonly Member[]): Promise<void> {
    const known = new Map([...this.members(), ...members].map(one => [one.name, one]))
    await this.#openSwitch([...known.values()])
    if ((await this.#record()).token !== undefined) await this.#discovery.start()
  }

  /** Stops the shared services, regardless of the config. */
  static async stop({ home }: Pick<ClusterPlaces, 'home'>): Promise<void> {
    const folder = join(home, FOLDER)
    await stopSwitch(join(folder, 'switch'))
    await new Discovery(join(folder, 'discovery')).stop()
  }

  async #openSwitch(members: readonly Member[]): Promise<void> {
    await mkdir(this.folder, { recursive: true, mode: 0o700 })
    const ports = members.map(({ name, address }) => ({ name, address }))
    const folder = join(this.folder, 'switch')
    const hub = await startSwitch(folder, ports, { address: HOST_ADDRESS, domain: DOMAIN })
    hub.close()
  }

  async #fill(
    userData: string,
    record: ClusterRecord,
    { count, fresh }: { count: number; fresh: readonly string[] },
  ): Promise<string> {
    const base = await this.#discovery.start()
    const registered = record.token === undefined ? undefined : await this.#discovery.members(record.token)
    if (registered === undefined || (registered.length === 0 && record.tokenSize !== count)) {
      // No member has registered under the old token, so it can be replaced.
      record.token = await this.#discovery.token(count)
      record.tokenSize = count
      record.late = []
    } else {
      const full = registered.length >= (record.tokenSize ?? 0)
      const late = fresh.filter(name => full || isRegistered(registered, this.member(name)?.address ?? ''))
      record.late = [...new Set([...record.late, ...late])]
    }
    await writeJson(this.#recordPath, record)
    return fillToken(userData, `${base}/${record.token}`)
  }

  async #record(): Promise<ClusterRecord> {
    const record = await readJson<ClusterRecord>(this.#recordPath)
    return record?.version === 1 ? record : { version: 1, late: [] }
  }

  get #recordPath(): string {
    return join(this.folder, 'cluster.json')
  }
}

/** Decompresses gzipped user-data, because a token can only be inserted into text. */
function unpacked(bytes: Buffer, path: string): Buffer {
  if (bytes[0] !== GZIP[0] || bytes[1] !== GZIP[1]) return bytes
  try {
    return gunzipSync(bytes, { maxOutputLength: USER_DATA_BYTES_MAX })
  } catch {
    throw new UserError(`${path}: is not valid gzip, or unpacks to more than ${USER_DATA_BYTES_MAX} bytes`)
  }
}

async function readConfig(path: string, needed: boolean): Promise<string | undefined> {
  try {
    return plainText(await readBounded(path, { bytesMax: CONFIG_BYTES_MAX }), path)
  } catch (error) {
    if (errorCode(error) !== 'ENOENT') throw error
    if (needed) throw new UserError(`${path}: no such config file`)
    return undefined
  }
}
