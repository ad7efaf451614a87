import { hash } from 'node:crypto'
import { mkdir } from 'node:fs/promises'
import { json } from 'node:stream/consumers'
import { type Offsite, schemeOf, shownUrl } from '#lib/apps/backup/offsite.ts'
import type { Protection } from '#lib/apps/backup/protection.ts'
import type { Machine } from '#lib/apps/backup/records.ts'
import { BACKUPS_PATH, type MachineRow } from '#lib/apps/backup/shapes.ts'
import type { Usage } from '#lib/apps/machines.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere } from '#lib/host/files.ts'
import { call, open, type Peer } from '../../api/host/call.ts'
import { Refusal } from '../../api/refusal.ts'
import { probe } from '../probe/host/probe.ts'
import { Repository } from '../restic/host/repository.ts'
import type { Context, Progress } from './context.ts'
import { RUN_FOLDER } from './work.ts'

export const BACKUPS_FOLDER = '/var/lib/backups'
export const LOGS_FOLDER = `${BACKUPS_FOLDER}/logs`
/** It stands for the cluster's keys where an app's name is expected. No app's name begins so. */
export const CLUSTER = '_cluster'
/** restic's server takes a folder of such a name for a part of a repository. */
const SERVERS_WORDS = ['config', 'data', 'index', 'keys', 'locks', 'snapshots']
const CACHE_FOLDER = '/var/cache/backups'
/** The question may have to start the other machine's appd. */
const FACTS_MS_MAX = 45_000
const PROXY_VARIABLES = /^(https?|no)_proxy$/i
const SSH_OPTIONS = [
  'BatchMode=yes',
  'IdentitiesOnly=yes',
  'StrictHostKeyChecking=yes',
  'ConnectTimeout=30',
  'ServerAliveInterval=30',
]

/** `SiteFacts` is a machine's word about its part in backups. */
export interface SiteFacts extends Pick<MachineRow, 'state' | 'old' | 'lost'> {
  usage: Usage
  /** The apps of which it has a repository. */
  repositories: string[]
  /** The apps of which it has PostgreSQL's log. Absent if its release neither keeps nor lays one. */
  logs?: string[]
}

/** `Site` is a machine, with what it reports about its repositories and its free room. */
export type Site = Machine & SiteFacts

/** `folderOf` returns where a repository lies in any place. */
export function folderOf(name: string): string {
  return name === CLUSTER ? 'cluster' : `apps/${name}${SERVERS_WORDS.includes(name) ? '.app' : ''}`
}

/** `Places` is the client of all restic repositories, on machines and off-site. It also calls other machines' routes. */
export class Places {
  readonly #context: Context

  constructor(context: Context) {
    this.#context = context
  }

  /** Opens a repository of this machine by its path, so that it can be pruned when the disk takes no more. */
  own(name: string, folder = folderOf(name)): Repository {
    const { root, machine } = this.#context
    return this.#open(machine.name, `${root}${BACKUPS_FOLDER}/${folder}`, {}, ['--no-cache'])
  }

  on(machine: Machine, name: string): Repository {
    const { host, port } = this.#context.addressOf(machine.ip)
    return this.#open(machine.name, `rest:http://${host}:${port}/v1/repositories/${folderOf(name)}/`)
  }

  /** @param password that of a kit; by default the cluster's */
  async offsite(offsite: Offsite, name: string, password?: string): Promise<Repository> {
    const { url, variables, cacert } = offsite
    const proxies = Object.entries(process.env).filter(([variable]) => PROXY_VARIABLES.test(variable))
    const env = {
      ...Object.fromEntries(proxies),
      ...variables,
      ...(password && { RESTIC_PASSWORD: password }),
    }
    const options = cacert === undefined ? [] : [`--cacert=${await this.#fileWith(cacert)}`]
    if (schemeOf(url) === 'sftp')
      options.push(`--option=sftp.args=${(await this.#sshArguments(offsite)).join(' ')}`)
    // restic's server allows two levels of folders, and the first is often the user's name.
    const folder = schemeOf(url) === 'rest' ? folderOf(name).replace('/', '.') : folderOf(name)
    return this.#open(shownUrl(url), `${url}/${folder}`, env as Record<string, string>, options)
  }

  /** Finds out whether the cluster's login can destroy what it has written. */
  probe(offsite: Offsite): Promise<Protection> {
    return probe(offsite, {
      sshArguments: () => this.#sshArguments(offsite),
      fileWith: text => this.#fileWith(text),
    })
  }

  /** Returns this machine. Its address is not known without fleet. */
  self(): Machine {
    const { machine, fleet } = this.#context
    return { ...machine, ip: fleet.view()?.machines.get(machine.id)?.ip ?? '127.0.0.1' }
  }

  /** Asks each machine that is up. */
  async sites(): Promise<Site[]> {
    const { machines } = await this.#context.fleet.look()
    const sites = await Promise.all(machines.values().map(machine => this.site(machine)))
    return sites.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  async site({ id, name, ip }: Machine): Promise<Site> {
    const peer = { ...this.#peer({ id, name, ip }), signal: AbortSignal.timeout(FACTS_MS_MAX) }
    try {
      return { id, name, ip, ...((await json(await open(peer, 'GET', `${BACKUPS_PATH}/site`))) as SiteFacts) }
    } catch (error) {
      const state = error instanceof Refusal && error.status === 404 ? 'older' : 'away'
      return { id, name, ip, state, usage: { usedBytes: 0, totalBytes: 0 }, repositories: [], old: [] }
    }
  }

  /** Asks a machine for some work about an app. @throws SiteAway, Refusal */
  ask<T>(machine: Machine, name: string, work: string, body: object = {}, progress?: Progress): Promise<T> {
    return call<T>(this.#peer(machine), `${BACKUPS_PATH}/site/${name}/${work}`, body, progress)
  }

  /** @throws UserError */
  async requireExtension(): Promise<void> {
    const { tools, machine } = this.#context
    if (!(await isThere(tools.marker)))
      throw new UserError(
        `${machine.name} lacks the extension backup`,
        'add it to coreos.extensions in the user-data',
      )
  }

  #peer({ name, ip }: Machine): Peer {
    return { name, ...this.#context.addressOf(ip) }
  }

  #open(place: string, url: string, more: Record<string, string> = {}, options: string[] = []): Repository {
    const { root, records, tools } = this.#context
    const password = records.get('settings')?.password ?? ''
    const env = {
      RESTIC_REPOSITORY: url,
      RESTIC_PASSWORD: password,
      RESTIC_CACHE_DIR: root + CACHE_FOLDER,
      ...more,
    }
    return new Repository({ place, env, options: ['--cleanup-cache', ...options] }, [
      ...tools.prefix,
      'restic',
    ])
  }

  async #sshArguments({ sshKey = '', knownHosts = '' }: Offsite): Promise<string[]> {
    const files = [
      `UserKnownHostsFile=${await this.#fileWith(knownHosts)}`,
      `IdentityFile=${await this.#fileWith(sshKey)}`,
    ]
    return ['-F', 'none', ...[...SSH_OPTIONS, ...files].flatMap(one => ['-o', one])]
  }

  /** ssh refuses a key without its last newline, or with the line ends of Windows. */
  async #fileWith(text: string): Promise<string> {
    const folder = `${this.#context.root}${RUN_FOLDER}/.files`
    const path = `${folder}/${hash('sha256', text).slice(0, 16)}`
    await mkdir(folder, { recursive: true, mode: 0o700 })
    if (!(await isThere(path)))
      await replaceFile(path, `${text.replaceAll('\r', '').trim()}\n`, { mode: 0o600 })
    return path
  }
}
