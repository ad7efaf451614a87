import { constants, existsSync } from 'node:fs'
import { access, mkdir, rm } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { namesIn, readIfThere } from '#lib/host/files.ts'
import { FIRST_START_FILE, stampPair } from '../../host/stamps.ts'
import { decodeOrigin, decodeProxyCluster, encodeOrigin, encodeProxyCluster, ORIGIN_FILE } from '../origin.ts'
import type { DataState, Origin } from '../plan.ts'

const FOLDER_MODE = 0o700
const FILE_MODE = 0o600
const FOLDER_ACCESS = constants.R_OK | constants.W_OK | constants.X_OK
const FORCE_MARK = 'force-new-cluster.spent'

/**
 * The data directory: `member/{wal,snap,v3,origin.json,force-new-cluster.spent}` of a member, `proxy/cluster` of a proxy,
 * `discovery.json` while a member registers itself under a token.
 */
export class DataFolder {
  readonly path: string
  readonly walFolder: string
  readonly snapFolder: string

  constructor(path: string, walDir: string) {
    this.path = path
    this.walFolder = walDir === '' ? join(path, 'member', 'wal') : walDir
    this.snapFolder = join(path, 'member', 'snap')
  }

  /** @throws UserError when it cannot be made, or this user may not use all of it */
  async prepare(): Promise<void> {
    let top = this.path
    try {
      await mkdir(this.path, { recursive: true, mode: FOLDER_MODE })
      await access(this.path, FOLDER_ACCESS)
      // A copy that root has put into the folder of the service belongs to root.
      for (const folder of ['member', 'proxy']) await checkAccess(join(this.path, folder))
      top = this.walFolder
      await checkAccess(this.walFolder)
    } catch (error) {
      const hint = errorCode(error) === 'EACCES' ? accessHint(top) : undefined
      throw new UserError(`cannot access data directory: ${(error as Error).message}`, hint)
    }
  }

  /** The file that keeps a `--force-new-cluster` that is left in a unit from acting again (see `forceStep`). */
  get forceMarkPath(): string {
    return join(this.path, 'member', FORCE_MARK)
  }

  isForceSpent(): boolean {
    return existsSync(this.forceMarkPath)
  }

  /** The mark is an empty file, which needs no room for data on a full disk. It is durable when this resolves. */
  async markForceSpent(): Promise<void> {
    if (!this.isForceSpent()) await this.#write('member', FORCE_MARK, '')
  }

  async unmarkForceSpent(): Promise<void> {
    await rm(this.forceMarkPath, { force: true })
  }

  get lockPath(): string {
    return join(this.path, 'lock')
  }

  /** @throws UserError for data of the original, which is not read */
  async state(): Promise<DataState> {
    const member = join(this.path, 'member')
    if (existsSync(join(member, 'snap', 'db')))
      throw new UserError(
        `${member} was written by another etcd, whose files this one does not read`,
        'restore a snapshot of it, copy its keys with etcdctl from a running member, or give another --data-dir',
      )
    const wal = await namesIn(this.walFolder)
    const isMember = wal.some(file => file.endsWith('.wal')) || existsSync(join(member, ORIGIN_FILE))
    const isProxy = existsSync(join(this.path, 'proxy', 'cluster'))
    if (isMember) return isProxy ? 'both' : 'member'
    return isProxy ? 'proxy' : 'empty'
  }

  /** `readOrigin` returns undefined if no origin is recorded, which matters only to a newly created member. */
  async readOrigin(): Promise<Origin | undefined> {
    const text = (await readIfThere(join(this.path, 'member', ORIGIN_FILE)))?.toString()
    if (text === undefined) return undefined
    const origin = decodeOrigin(text)
    if (origin === undefined) throw new UserError(`${this.path}/member/${ORIGIN_FILE} is damaged`)
    return origin
  }

  /** Durable when it resolves: from then on the directory is a member's. */
  async writeOrigin(origin: Origin): Promise<void> {
    await this.#write('member', FIRST_START_FILE, '')
    await this.#write('member', ORIGIN_FILE, encodeOrigin(origin))
    await this.unmarkDiscovery()
  }

  /** `markPaired` ties the data to its open log. On a full disk the member must still serve, so a later start does it. */
  async markPaired(): Promise<void> {
    try {
      await stampPair(join(this.path, 'member'), this.walFolder)
    } catch (error) {
      if (errorCode(error) !== 'ENOSPC' && errorCode(error) !== 'EDQUOT') throw error
    }
  }

  /** The peer URLs that a proxy asks; undefined when there is no such file. */
  async readProxy(): Promise<string[] | undefined> {
    const text = (await readIfThere(join(this.path, 'proxy', 'cluster')))?.toString()
    if (text === undefined) return undefined
    const urls = decodeProxyCluster(text)
    if (urls === undefined)
      throw new UserError(`${this.path}/proxy/cluster is damaged`, 'remove it and give --initial-cluster')
    return urls
  }

  async writeProxy(peerUrls: readonly string[]): Promise<void> {
    await this.#write('proxy', 'cluster', encodeProxyCluster(peerUrls))
    await this.unmarkDiscovery()
  }

  /** `isDiscovering` tells whether this directory was about to register an id under a token. */
  async isDiscovering(url: string, id: string): Promise<boolean> {
    const text = (await readIfThere(join(this.path, 'discovery.json')))?.toString()
    return text === JSON.stringify({ url, id })
  }

  async markDiscovery(url: string, id: string): Promise<void> {
    await replaceFile(join(this.path, 'discovery.json'), JSON.stringify({ url, id }), { mode: FILE_MODE })
  }

  async unmarkDiscovery(): Promise<void> {
    await rm(join(this.path, 'discovery.json'), { force: true })
  }

  async #write(folder: string, file: string, text: string): Promise<void> {
    const path = join(this.path, folder)
    await mkdir(path, { recursive: true, mode: FOLDER_MODE })
    await syncDirectory(this.path)
    await replaceFile(join(path, file), text, { mode: FILE_MODE })
  }
}

/** `checkAccess` throws unless a folder can be listed, and the segments below it can be written. A missing folder is fine. */
async function checkAccess(folder: string): Promise<void> {
  for (const name of await namesIn(folder)) {
    if (name === 'wal' || name === 'snap' || name === 'v3') await checkAccess(join(folder, name))
    else if (name.endsWith('.wal') || name.endsWith('.seg'))
      await access(join(folder, name), constants.R_OK | constants.W_OK)
  }
}

function accessHint(folder: string): string {
  const user = userName()
  if (existsSync(folder)) return `make the user that etcd runs as its owner: sudo chown -R ${user}: ${folder}`
  return `etcd runs as ${user}, who must be able to enter the folders above it and own it: sudo install -d -m 700 -o ${user} ${folder}`
}

function userName(): string {
  try {
    return userInfo().username
  } catch {
    return String(process.getuid?.()) // A container may run as a user without an account.
  }
}
