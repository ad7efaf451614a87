// Simulated servers for `orlop cluster`. They know its scripts by name, keep the files that those write, and share an
// etcd that refuses what would cost its majority.

import { createHash } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { silent } from '#lib/progress.ts'
import { parseDestination } from '../../../build/cluster/destination.ts'
import { Folder } from '../../../build/cluster/host/folder.ts'
import { type GrowOptions, grow } from '../../../build/cluster/host/grow.ts'
import type { Session } from '../../../build/cluster/host/session.ts'
import { type RunOptions, Unreachable } from '../../../build/cluster/host/shell.ts'
import { findLogins } from '../../../build/cluster/logins.ts'
import type { Script } from '../../../build/cluster/script.ts'
import type { Machine } from '../../../build/cluster/settings.ts'
import { debian, keyOf, printed } from './reports.ts'

type Files = Map<string, string>
type Member = { id: string; address: string; isLearner: boolean }

const WORD = String.raw`(?:'[^']*'|\\'|[^\s'])+`
const PUT = new RegExp(`printf %s (${WORD}) > (\\S+)\\.new\\)`, 'g')
const IDENTITY = '/etc/orlop/cluster.json'
const USER_DATA = '/var/lib/coreos-install/user_data'
const KEYS = '/etc/orlop-deploy/.ssh/authorized_keys'
const SETTINGS = '/etc/default/etcd'
const ORDER = '/var/lib/orlop-builder/cluster/builder.json'
const VERSION = '2026.101.0'
const RELEASE = [
  ...['initrd.head', 'initrd.tail', 'install.zst', 'tools.tar'].map(name => `install/${VERSION}/${name}`),
  ...['vmlinuz', 'root.img', 'release.json'].map(name => `release/amd64/${VERSION}/${name}`),
  'channel/amd64/stable.json',
]

/** `Killed` ends a command as SIGKILL would: nothing that it does afterwards reaches a server. */
export class Killed extends Error {}

function filesIn(text: string): Files {
  const unquoted = (word: string) => word.replaceAll(/'([^']*)'|\\(')/g, '$1$2')
  return new Map([...text.matchAll(PUT)].map(([, content, path]) => [path!, unquoted(content!)]))
}

/** `Server` runs its old system, or Orlop from memory or from its disk. */
class Server {
  state = 'old'
  boots = 0
  version = VERSION
  isDead = false
  /** It hears nobody at the mesh's port. */
  isFirewalled = false
  /** Sections that differ from those of a plain server. */
  reports = {}
  /** The output of `meshctl status --json`, and the other sections of the list of its ports. */
  peers: object | undefined
  ports: Record<string, string | object> = {}
  files: Files = new Map()
  seed: Files | undefined
  onDisk: Files | undefined
  /** The names of the scripts that it has run. */
  rounds: string[] = []
  erased: string[] = []
  heard: string[] = []
  secret: string | undefined
  isUnfinished = false
  isEtcdRunning = false
  memoryKib = 4_000_000
  /** The number of the signing keys that it has. */
  keys: number | undefined
  address: string

  constructor(address: string) {
    this.address = address
  }

  get machineId() {
    return Buffer.from(this.address.padEnd(16)).toString('hex')
  }

  restart(state: string, files: Files = new Map()) {
    Object.assign(this, { state, files, boots: this.boots + 1, secret: undefined, isEtcdRunning: false })
  }

  look(imageRoot: string | undefined) {
    const bootId = `${this.address}-${this.boots}`
    const own = {
      systemId: 'orlop',
      version: this.version,
      slot: this.state === 'disk' ? 'orlop.slot=' : '',
      mounts: '',
      trust: imageRoot && createHash('sha256').update(imageRoot).digest('hex'),
    }
    const orlop = { ...own, identity: this.files.get(IDENTITY), machineId: this.machineId }
    return debian(this.address, {
      bootId,
      memory: `MemTotal: ${this.memoryKib} kB`,
      owners: this.onDisk?.get(IDENTITY),
      ...this.reports,
      ...(this.state !== 'old' && orlop),
    })
  }
}

/** `World` is the servers, their etcd, and a log of all scripts. */
export class World {
  servers = new Map<string, Server>()
  members: Member[] = []
  /** The number of times that etcd was founded. */
  foundings = 0
  lock: string[] = []
  apps: object[] = []
  backups: object | undefined
  /** Every script, as `ADDRESS NAME`. */
  log: string[] = []
  /** The command is killed after so many scripts. */
  fuse = Number.POSITIVE_INFINITY
  printed: string[] = []
  /** The number of the signing keys that are valid. */
  keys = 1
  hasReport = false
  /** The root document in the image of each release. Only a `Rig` has real ones. */
  imageRoots: Record<string, string> = {}
  #ids = 0
  #folder: string

  constructor(folder: string, count: number) {
    this.#folder = folder
    for (let at = 1; at <= count; at++) this.servers.set(`203.0.113.${at}`, new Server(`203.0.113.${at}`))
  }

  /** Returns the same servers in the same state, for another folder. */
  copy(folder: string): World {
    const servers = [...this.servers].map(
      ([address, server]) => [address, Object.assign(new Server(address), structuredClone(server))] as const,
    )
    const world = new World(folder, 0)
    Object.assign(world, structuredClone(this), { servers: new Map(servers) })
    world.#ids = this.#ids
    return world
  }

  /** Returns a server by its number, from 1. */
  at(number: number) {
    return this.servers.get(`203.0.113.${number}`)
  }

  async session(name = 'cluster'): Promise<Session> {
    const path = join(this.#folder, 'releases')
    const make = async () => {
      for (const file of RELEASE) {
        await mkdir(dirname(join(path, file)), { recursive: true })
        await writeFile(join(path, file), file)
      }
      return VERSION
    }
    const resolve = async (destination: string) => ({
      host: parseDestination(destination).host,
      address: parseDestination(destination).host,
      port: 22,
      options: new Map(),
    })
    const life = { isKilled: false }
    const folder = await Folder.read(join(this.#folder, name))
    folder.trusted = async () => Array(this.keys).fill('')
    folder.rootVersion = async () => this.keys
    const nothing = async () => {}
    const shell = (name: string, destination: string, isCore: boolean) => ({
      run: (script: Script, options?: RunOptions) =>
        this.#run(life, name, this.servers.get(parseDestination(destination).host)!, isCore, script, options),
      hangUp: async () => {},
    })
    const session = {
      root: join(import.meta.dirname, '../../..'),
      folder,
      pack: async () => ({}),
      releases: {
        path,
        make,
        ...{ offer: nothing, forget: nothing, unlock: nothing, needRootKey: nothing, dropDraft: nothing },
        whyNoKeys: nothing,
        offered: async () => [VERSION],
        versions: async () => [VERSION],
        rotate: async () => void (life.isKilled || this.keys++),
        plainKeys: async () => ({ 'release.key': `key ${this.keys}` }),
      },
      reach: {
        resolve,
        keysFor: async () => findLogins(`${keyOf('ann')} ann@laptop`),
        server: async (name: string, destination: string) =>
          shell(name, destination, destination.startsWith('core@')),
        machine: async ({ name, ssh }: Machine) => shell(name, ssh, true),
      },
      by: 'ann@laptop',
      progress: silent,
      signal: new AbortController().signal,
      print: (line: string) => this.printed.push(line),
      pauseMs: 0,
    }
    // It has only what the simulated commands use.
    return session as unknown as Session
  }

  async #run(
    life: { isKilled: boolean },
    name: string,
    server: Server,
    isCore: boolean,
    script: Script,
    options: RunOptions = {},
  ) {
    if (life.isKilled) throw new Killed()
    if (server.isDead) throw new Unreachable(name, 'Connection timed out')
    const isLockedOut =
      isCore && script.name.startsWith('confirming') && !server.files.get(USER_DATA)!.includes(keyOf('ann'))
    if (isCore === (server.state === 'old') || isLockedOut) throw new Unreachable(name, 'Permission denied')
    server.rounds.push(script.name)
    this.log.push(`${server.address} ${script.name}`)
    if (script.name === 'holding the reboot lock') return await this.#hold(script, options)
    if (script.name === 'listing the ports') return printed({ ...server.ports, peers: server.peers })
    for await (const bytes of options.input ?? []) {
      const number = /key (\d+)/.exec(`${bytes}`)?.[1]
      if (number !== undefined) server.keys = Number(number)
    }
    if (/rf \S+orlop-deploy/.test(script.text)) server.files.delete(KEYS)
    const answer = this.#answer(server, script)
    if (--this.fuse === 0) life.isKilled = true
    if (life.isKilled) throw new Killed()
    return answer ?? ''
  }

  async #hold({ text }: Script, { input, output }: RunOptions) {
    const stale = /^for id in (.*); do$/m.exec(text)?.[1]?.split(' ') ?? []
    this.lock = this.lock.filter(id => !stale.includes(id))
    if (this.lock.length > 0) throw new Error(`the reboot lock is held by ${this.lock}`)
    this.lock = stale.slice(-1)
    output!(Buffer.from('locked\n'))
    for await (const _ of input!);
    this.lock = []
    return ''
  }

  #answer(server: Server, { name, text }: Script) {
    const files = filesIn(text)
    const put = () => {
      for (const [path, content] of files) server.files.set(path, content)
    }
    switch (name) {
      case 'look':
        return printed(server.look(this.imageRoots[server.version]))
      case 'loading the kernel':
        server.seed = new Map(
          [...files].map(([path, text]) => [path.replace(/^.*\/seed(\/etc)\.upper|^.*\/seed/, '$1'), text]),
        )
        return `${keyOf(server.address)}\n`
      case 'starting Orlop':
        return server.restart('memory', server.seed)
      case 'asking for names and time':
        return printed({ names: 'answered', time: String(Math.round(Date.now() / 1000)) })
      case 'calling the other machines':
        for (const [, line, address] of text.matchAll(/echo (\w+ \S+ \S+) > \/dev\/\w+\/([\d.]+)/g))
          if (!this.servers.get(address!)!.isFirewalled && !server.isFirewalled)
            this.servers.get(address!)!.heard.push(line!)
        return ''
      case 'reading who has called':
        return server.heard.splice(0).join('\n')
      case 'installing':
        server.erased.push(/^for disk in (.*); do$/m.exec(text)![1]!)
        server.onDisk = server.files
        return ''
      case 'returning to the old system':
        return server.restart('old')
      case 'restarting':
        return server.restart('disk', server.onDisk)
      case 'resetting':
        server.onDisk = undefined
        server.keys = undefined
        this.members = this.members.filter(({ address }) => address !== server.address)
        return server.restart('disk')
      case 'survey':
      case 'status':
        return printed(this.#survey(server))
      case 'listing the releases':
        return server.rounds.includes('sending stable.json') ? 'channel/amd64/stable.json 0 hash' : ''
      case 'applying the configuration':
        put()
        server.secret = /secret: (\w+)/.exec(files.get(USER_DATA)!)![1]
        server.isUnfinished = true
        return this.#startEtcd(server)
      case 'confirming the configuration':
        server.isUnfinished = false
        return put()
      case 'setting up etcd':
        put()
        return text.includes('systemctl start') ? this.#startEtcd(server) : ''
      case "changing etcd's members":
        return this.#change(text)
      case "asking for the mesh's secret":
        return server.secret
      case 'removing the builder':
        server.keys = undefined
        return void server.files.delete(ORDER)
      case "storing the builder's report":
      case "deleting the builder's report":
        this.hasReport = name.startsWith('storing')
        return ''
      case 'listing the apps':
        return JSON.stringify({ apps: this.apps, unreadable: [], backups: this.backups })
      default:
        return put()
    }
  }

  #startEtcd(server: Server): void {
    const settings = server.files.get(SETTINGS)
    server.isEtcdRunning = settings !== undefined
    if (!settings?.includes('STATE=new') || this.members.some(({ address }) => address === server.address))
      return
    this.foundings++
    this.members = [{ id: String(++this.#ids), address: server.address, isLearner: false }]
  }

  #isServing({ address }: Member) {
    const server = this.servers.get(address)!
    return !server.isDead && server.isEtcdRunning && server.files.get(SETTINGS)!.includes('_STATE=')
  }

  hasMajority(members = this.members) {
    const voters = members.filter(({ isLearner }) => !isLearner)
    return voters.filter(one => this.#isServing(one)).length > voters.length / 2
  }

  #survey(server: Server) {
    const settings = server.files.get(SETTINGS) ?? ''
    const voters = this.members.filter(one => !one.isLearner && this.#isServing(one))
    // A proxy needs the address of a member that serves.
    const reaches = voters.some(({ address }) =>
      settings.includes('PROXY=on') ? settings.includes(`//${address}:`) : address === server.address,
    )
    const answers = server.isEtcdRunning && reaches && this.hasMajority()
    const members = this.members.map(({ id, address, isLearner }) => ({
      ID: id,
      peerURLs: [`http://${address}:2380`],
      isLearner,
    }))
    return {
      identity: server.files.get(IDENTITY),
      bootId: `${server.address}-${server.boots}`,
      version: server.version,
      userData: server.files.get(USER_DATA),
      mesh: { secret: server.secret, addresses: [server.address] },
      policy: server.files.get('/etc/orlop/policy.json'),
      deployKeys: server.files.get(KEYS),
      ...server.reports,
      peers: server.peers,
      record: server.files.get('/var/lib/orlop/cluster/applied.json'),
      unfinished: server.isUnfinished ? 'yes' : '',
      order: server.files.get(ORDER),
      imageRoot: this.imageRoots[server.version],
      storedRoot: server.files.get('/var/lib/update_engine/root.json'),
      room: `${server.memoryKib} kB\n70000000`,
      settings,
      etcd: server.isEtcdRunning ? 'active' : 'inactive',
      ...(answers && {
        lock: { node: { value: JSON.stringify({ holders: this.lock }) } },
        members: { members },
      }),
    }
  }

  #change(text: string): void {
    const [, body, action] = /-d '(.*)' \S+member\/(\w+)/.exec(text)!
    const { ID, peerURLs } = JSON.parse(body!)
    const next = {
      add: () => [
        ...this.members,
        { id: String(++this.#ids), address: new URL(peerURLs[0]).hostname, isLearner: true },
      ],
      promote: () => this.members.map(one => (one.id === ID ? { ...one, isLearner: false } : one)),
      remove: () => this.members.filter(({ id }) => id !== ID),
    }[action as 'add' | 'promote' | 'remove']()
    if (!this.hasMajority(next)) throw new Error(`${action} ${body} would cost the majority`)
    if (action === 'remove')
      this.servers.get(this.members.find(({ id }) => id === ID)!.address)!.isEtcdRunning = false
    this.members = next
  }
}

/** `create` types the command for the servers of these numbers. */
export async function create(
  world: World,
  numbers: number[],
  more: Partial<GrowOptions> = {},
): Promise<void> {
  const addresses = numbers.map(number => `203.0.113.${number}`)
  const servers = addresses.map(address => `root@${address}`)
  const options = {
    servers,
    erase: addresses,
    disks: [],
    keyFiles: [],
    wayBackMinutes: 15,
    isDryRun: false,
    isQuick: false,
    refusals: async () => [],
  }
  await grow(await world.session(), { ...options, ...more })
}

/** `members` returns the numbers of etcd's members. A learner has a question mark. */
export function members(world: World): string[] {
  return world.members.map(({ address, isLearner }) => `${address.slice(10)}${isLearner ? '?' : ''}`).sort()
}

/** `erased` returns the disks that each server has erased. */
export function erased(world: World): string[] {
  return [...world.servers.values()].map(server => server.erased.join(' and '))
}

/** `holders` returns the numbers of the servers that have valid signing keys. */
export function holders(world: World): number[] {
  return [...world.servers.values()].flatMap(({ keys }, at) => (keys === world.keys ? at + 1 : []))
}
