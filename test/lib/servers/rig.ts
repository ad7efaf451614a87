// `orlop cluster` as a user types it. The command line, the folder, the keys and the releases are real. Simulated servers
// stand in for ssh, and a made-up Debian for the build. Each script and each use of the keys is a step that can fail.

import { createHash } from 'node:crypto'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { Test } from 'tap'
import { describeFailure, UserError } from '#lib/errors.ts'
import { silent } from '#lib/progress.ts'
import { parseCommandLine } from '../../../build/cli/command.ts'
import { clusterCommand, runCluster } from '../../../build/cli/host/cluster.ts'
import { type MakeWish, Releases } from '../../../build/cluster/host/releases.ts'
import type { Session } from '../../../build/cluster/host/session.ts'
import { type Shell, Unreachable } from '../../../build/cluster/host/shell.ts'
import type { Script } from '../../../build/cluster/script.ts'
import { encodeSettings, newSettings } from '../../../build/cluster/settings.ts'
import { root } from '../../../build/place.ts'
import { openKeys } from '../../../build/release/host/keeper.ts'
import { Keyring } from '../../../build/release/host/keyring.ts'
import { Passphrases } from '../../../build/release/host/passphrase.ts'
import { MadeUpDebian } from '../../refresh/debian.ts'
import { FAST } from '../../refresh/year.ts'
import { useEnvironment } from '../environment.ts'
import { answerUpdates, offeredBy, releasesIn, type Updates } from './updates.ts'
import { World } from './world.ts'

/** The first release is then 2026.101.0. */
const NOW = Date.UTC(2026, 0, 1)
/** Each step takes so long by the command's clock, so that a wait of an hour ends at once. */
const STEP_MS = 60_000
const SIGNING = ['unlock', 'needRootKey', 'offer', 'renew', 'rotate', 'rekey', 'resign', 'plainKeys'] as const
/** The words of a script that say what it acts on. */
const SUBJECTS: Record<string, RegExp> = {
  draining: /drain (\w+)/g,
  'shutting it out of the mesh': /meshctl remove (\S+)/g,
  "changing etcd's members": /member\/(\w+)|"ID":"(\d+)"|"http:\/\/([\d.]+)/g,
  'setting up etcd': /(stop) etcd|(removed-member)|ETCD_(PROXY)|_STATE=(\w+)/g,
  "prolonging a machine's heartbeat": /machines\/(\w+)/g,
  'asking the update server': /"(?:action|version)":"([^"]+)/g,
  'deleting old releases': /amd64\/(\S+)/g,
  'setting up the builder': /rm -rf (program|keys)|(skipsRehearsal)/g,
  'confirming the configuration': /(applied)\.json\.new\)|rm -f \S+(unfinished)/g,
  'holding the reboot lock': /^for id in (.*); do$/gm,
  'waiting for its services': /--quiet '?orlop-extension@([\w-]+)/g,
  installing: /^for disk in (.*); do$/gm,
}

export interface Typed {
  /** The message of a command that has failed. */
  error: string | undefined
  printed: string[]
  /** The lines beside the progress. */
  notes: string[]
  /** `PLACE: WHAT`, where the place is a machine, `here` or `user`. */
  steps: string[]
}

export interface Typing {
  /** The command runs at a terminal, where the user answers so. */
  answer?: string
  /** The answer to the question about the firewall. By default the user only presses Enter. */
  firewall?: string
  /** Runs before each step. It may throw, change the servers, or return the script's output in place of the server. */
  before?(step: string): unknown
}

let clockMs = 0

/** `Rig` is a user's computer with its servers. */
export class Rig {
  readonly world: World
  readonly top: string
  updates: Updates = { folders: {}, builders: {}, rollout: undefined }
  debian = new MadeUpDebian(NOW)
  /** The user's passphrase, for a test that has deleted the development keys. */
  passphrase: string | undefined

  private constructor(top: string, world: World) {
    this.top = top
    this.world = world
  }

  /** Opens a rig with fresh servers. It sets the clocks until the test ends. */
  static async open(t: Test, servers: number): Promise<Rig> {
    const all = mkdtempSync(join(FAST, 'orlop-rig-'))
    const [now, tick] = [Date.now, performance.now]
    Date.now = () => NOW
    performance.now = () => clockMs
    t.teardown(() => {
      Date.now = now
      performance.now = tick
      rmSync(all, { recursive: true })
    })
    useEnvironment(t, { ...process.env, ORLOP_CACHE: join(all, 'cache'), ORLOP_CANNOT_BUILD: '' })
    const top = join(all, 'first')
    const rig = new Rig(top, new World(top, servers))
    mkdirSync(join(top, 'cluster'), { recursive: true })
    writeFileSync(join(top, 'cluster/cluster.yml'), encodeSettings(newSettings('0123456789abcdef')))
    // Development keys have no passphrase, which would cost a second at each use.
    await openKeys(join(top, 'keys'))
    return rig
  }

  /** Returns a rig on which `create` has made a cluster of the first servers. */
  static async created(t: Test, machines: number, flags = '', spare = 0): Promise<Rig> {
    const rig = await Rig.open(t, machines + spare)
    await rig.must(`create ${erasing(...Array.from({ length: machines }, (_, at) => at + 1))} ${flags}`)
    return rig
  }

  copy(): Rig {
    const top = mkdtempSync(join(this.top, '../copy-'))
    cpSync(this.top, top, { recursive: true })
    const rig = new Rig(top, this.world.copy(top))
    rig.updates = structuredClone(this.updates)
    rig.debian.uploads.splice(0, Infinity, ...this.debian.uploads)
    return rig
  }

  /** Changes a file of the cluster's folder. */
  edit(name: string, from: string | RegExp, to: string): void {
    const path = join(this.top, 'cluster', name)
    const text = readFileSync(path, 'utf8')
    if (text.replace(from, to) === text) throw new Error(`${name} lacks ${from}`)
    writeFileSync(path, text.replace(from, to))
  }

  /** Returns a hash of all that a command could change: this computer's files, the servers, and their etcd. */
  state(): string {
    const files = readdirSync(this.top, { recursive: true, withFileTypes: true }).map(entry => {
      const path = join(entry.parentPath, entry.name)
      return [path, entry.isFile() && readFileSync(path, 'base64')]
    })
    const { log: _, ...world } = this.world
    const folders = Object.values(this.updates.folders).filter(({ size }) => size > 0)
    const plain = (key: string, value: unknown) =>
      key === 'rounds' ? undefined : value instanceof Map ? [...value] : value
    return createHash('sha256')
      .update(JSON.stringify([files, world, folders, this.updates.rollout], plain))
      .digest('hex')
  }

  /** Returns the versions that a server has, and those that its channel offers. */
  served(number: number): { has: string[]; offers: string[] } {
    const files = this.updates.folders[this.world.at(number)!.address] ?? new Map()
    return { has: releasesIn(files), offers: offeredBy(files) }
  }

  /** Types a command that must succeed. */
  async must(line: string, typing?: Typing): Promise<Typed> {
    const typed = await this.type(line, typing)
    if (typed.error !== undefined) throw new Error(`${line}: ${typed.error}`)
    return typed
  }

  /** Types the words after `orlop cluster`. */
  async type(line: string, typing: Typing = {}): Promise<Typed> {
    const typed: Typed = { error: undefined, printed: [], notes: [], steps: [] }
    const plain = (text: string) =>
      text.replaceAll(`${relative('', this.top)}/`, '').replaceAll(`${this.top}/`, '')
    const context = {
      ...{ root, out: join(this.top, 'out'), progress: silent, signal: new AbortController().signal },
      print: (text: string) => void typed.printed.push(plain(text)),
      interactive: typing.answer !== undefined,
    }
    const step = async (name: string) => {
      clockMs += STEP_MS
      typed.steps.push(name)
      return await typing.before?.(name)
    }
    const { reach } = await this.world.session('none')
    const words = ['--cluster', join(this.top, 'cluster'), ...line.trim().split(/ +/)]
    try {
      await runCluster(parseCommandLine(clusterCommand, words), context, session => ({
        ...session,
        pauseMs: 0,
        progress: { ...silent, note: line => void typed.notes.push(line) },
        releases: this.#releases(session, step),
        reach: {
          ...reach,
          server: async (name, ssh) => this.#shell(name, ssh, await reach.server(name, ssh), step),
          machine: async one => this.#shell(one.name, one.ssh, await reach.machine(one), step),
        },
        pack: async () => ({}),
        rehearse: async (_, { former, next }) => void (await step(`here: rehearse ${former} ${next}`)),
        asker: session.asker && {
          line: question =>
            step(`user: ${question.trim()}`).then(() =>
              question.includes('firewall') ? (typing.firewall ?? '') : typing.answer!,
            ),
          secret: async () => '',
        },
      }))
    } catch (error) {
      if (describeFailure(error) === undefined) throw error
      typed.error = plain(describeFailure(error)!)
    }
    return typed
  }

  #releases({ folder }: Session, step: (name: string) => Promise<unknown>): Releases {
    const places = { keys: join(this.top, 'keys/development'), path: join(this.top, 'releases') }
    const given = this.passphrase === undefined ? undefined : { text: this.passphrase, source: 'the test' }
    const real = new Releases(folder, new Passphrases(given, undefined), silent, places)
    const make = async (_: unknown, wish: MakeWish) => {
      const version = await real.make(this.debian.builder, wish)
      this.world.imageRoots[version] ??= `${(await Keyring.read(folder.keys))!.newest.bytes}`
      return version
    }
    return new Proxy(real, {
      get(_, name: keyof Releases) {
        const value = name === 'make' ? make : real[name]
        if (typeof value !== 'function') return value
        return async (...words: unknown[]) => {
          if (name === 'make' || SIGNING.some(one => one === name)) await step(`here: ${name}`)
          return await Reflect.apply(value, real, words)
        }
      },
    })
  }

  #shell(name: string, ssh: string, shell: Shell, step: (name: string) => Promise<unknown>): Shell {
    const server = this.world.servers.get(ssh.split('@')[1]!)!
    return {
      hangUp: shell.hangUp,
      run: async (script, options = {}) => {
        const said = await step(`${name}: ${titleOf(script)}`)
        if (typeof said === 'string') return said
        if (server.isDead) throw new Unreachable(name, 'Connection timed out')
        return (
          (await answerUpdates(this.updates, server, script, options)) ?? (await shell.run(script, options))
        )
      },
    }
  }
}

/** `erasing` returns the words that name these servers, and allow to erase them. */
export function erasing(...numbers: number[]): string {
  return numbers.map(number => `root@203.0.113.${number} --erase 203.0.113.${number}`).join(' ')
}

function titleOf({ name, text }: Script): string {
  // The order of a release's files is the file system's, and only that of their kinds matters.
  if (/^(sending|fetching) /.test(name) && text.includes('/update-server/releases/')) {
    const kind = name.endsWith(' stable.json')
      ? 'the channel'
      : name.endsWith('.json')
        ? 'documents'
        : 'files'
    return `${name.split(' ')[0]} ${kind}`
  }
  const found = [...(SUBJECTS[name] ? text.matchAll(SUBJECTS[name]) : [])].map(match =>
    match.slice(1).join(''),
  )
  return found.length === 0 ? name : `${name} (${found.join(' ')})`
}

/** `failing` makes the first step that matches fail with this error. */
export function failing(pattern: RegExp, error = new UserError('it has failed')): Typing {
  let isSpent = false
  return {
    before(step) {
      if (isSpent || !pattern.test(step)) return
      isSpent = true
      throw error
    },
  }
}
