import { lookup } from 'node:dns/promises'
import { mkdtemp, rm } from 'node:fs/promises'
import { isIPv4 } from 'node:net'
import { homedir, tmpdir } from 'node:os'
import { UserError } from '#lib/errors.ts'
import { tryTool } from '#lib/host/run.ts'
import { parseDestination, type Resolved, readResolved } from '../destination.ts'
import { distinct, findLogins, type Login } from '../logins.ts'
import { script, sh } from '../script.ts'
import type { Machine } from '../settings.ts'
import { machineSettings, optionsOf, type Route, userRoute } from '../ssh-arguments.ts'
import { type Shell, SshShell, Unreachable } from './shell.ts'

/** `Asker` is the person at the terminal. */
export interface Asker {
  line(question: string): Promise<string>
  secret(question: string): Promise<string>
}

/** `Reach` is all that the commands need of ssh. */
export interface Reach {
  resolve(destination: string): Promise<Resolved & { address: string | undefined }>
  /** The keys that ssh offers to a server without asking for a passphrase. */
  keysFor(destination: string): Promise<Login[]>
  /** Logs in as the user typed it, and finds the way to root. With `asker`, ssh and sudo may ask. @throws Unreachable */
  server(name: string, destination: string, asker?: Asker): Promise<Shell>
  /** Orlop on a machine. The connection is shared, unless `isOwn`. */
  machine(machine: Machine, isOwn?: boolean): Promise<Shell>
  route(machine: Machine): Promise<Route>
}

const WHO = script(
  'logging in',
  sh`[ "$(id -u)" != 0 ] && { sudo -n true 2>&1 && echo free || :; } || echo root`,
)
const NOTHING = script('logging in', sh`:`)
/** The path of a socket has about 100 bytes, and macOS's own temporary folder takes half of them. */
const TEMPORARY_LENGTH_MAX = 40

/** `Ssh` is the user's own ssh. */
export class Ssh implements Reach {
  readonly #place: { folder: string; signal: AbortSignal }
  readonly #knownHosts: string
  readonly #resolved = new Map<string, ReturnType<Reach['resolve']>>()
  readonly #shared = new Map<string, Shell>()
  readonly #shells: Shell[] = []
  #password = process.env.ORLOP_SUDO_PASSWORD

  private constructor(folder: string, knownHosts: string, signal: AbortSignal) {
    this.#place = { folder, signal }
    this.#knownHosts = knownHosts
  }

  static async open(knownHosts: string, signal: AbortSignal): Promise<Ssh> {
    const temporary = tmpdir().length > TEMPORARY_LENGTH_MAX ? '/tmp' : tmpdir()
    return new Ssh(await mkdtemp(`${temporary}/orlop-`), knownHosts, signal)
  }

  resolve(destination: string): ReturnType<Reach['resolve']> {
    if (!this.#resolved.has(destination)) this.#resolved.set(destination, resolve(destination))
    return this.#resolved.get(destination)!
  }

  async keysFor(destination: string): Promise<Login[]> {
    const { options } = await this.resolve(destination)
    const expand = (path: string) => path.replace(/^~(?=\/)/, homedir())
    const [agent = ''] = options.get('identityagent') ?? []
    const socket = /^[~/]/.test(agent) ? [`SSH_AUTH_SOCK=${expand(agent)}`] : []
    const answers = await Promise.all([
      tryTool('env', [...socket, 'ssh-add', '-L']),
      ...(options.get('identityfile') ?? []).map(path =>
        tryTool('ssh-keygen', ['-y', '-P', '', '-f', expand(path)]),
      ),
    ])
    return distinct(answers.flatMap(({ stdout }) => findLogins(stdout.toString())))
  }

  async server(name: string, destination: string, asker?: Asker): Promise<Shell> {
    const shell = this.#open(name, userRoute(parseDestination(destination)), 'none')
    const mayAsk = asker !== undefined
    const who = (await shell.run(WHO, { mayAsk, ...(mayAsk && { timeoutMs: Infinity }) })).trim()
    if (who === 'root') return shell
    shell.sudo = { kind: 'free' }
    if (who.endsWith('free')) return shell
    if (!/password|authentication/.test(who))
      throw new Unreachable(name, 'the user is not root, and has no sudo', 'sudo')
    for (const isAsked of mayAsk ? [false, true] : [false]) {
      if (isAsked) this.#password = await asker!.secret(`Password for sudo on ${destination}: `)
      if (this.#password === undefined) continue
      shell.sudo = { kind: 'password', password: this.#password }
      if (await shell.run(NOTHING).then(() => true, ifUnreachable(false))) return shell
    }
    const hint = 'type it at a terminal, or set ORLOP_SUDO_PASSWORD'
    throw new Unreachable(
      name,
      this.#password === undefined ? `sudo wants a password; ${hint}` : 'sudo refuses the password',
      'sudo',
    )
  }

  async machine(machine: Machine, isOwn = false): Promise<Shell> {
    const route = await this.route(machine)
    if (isOwn) return this.#open(machine.name, route, 'free')
    const key = JSON.stringify(route)
    if (!this.#shared.has(key)) this.#shared.set(key, this.#open(machine.name, route, 'free'))
    return this.#shared.get(key)!
  }

  async route(machine: Machine): Promise<Route> {
    const settings = machineSettings(machine, await this.resolve(machine.ssh), this.#knownHosts)
    return { options: optionsOf(settings), host: parseDestination(machine.ssh).host }
  }

  #open(name: string, route: Route, kind: 'none' | 'free'): SshShell {
    const shell = new SshShell(name, route, { kind }, this.#place)
    this.#shells.push(shell)
    return shell
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#shells.map(shell => shell.hangUp()))
    await rm(this.#place.folder, { recursive: true, force: true })
  }
}

/** `ifUnreachable` returns a handler that gives a value for `Unreachable`, and throws any other error on. */
export function ifUnreachable<T>(value: T): (error: unknown) => T {
  return error => {
    if (error instanceof Unreachable) return value
    throw error
  }
}

async function resolve(destination: string): ReturnType<Reach['resolve']> {
  const { options, host } = userRoute(parseDestination(destination))
  const { status, stdout, stderr } = await tryTool('ssh', ['-G', '-T', ...options, '--', host])
  if (status !== 0) throw new UserError(`ssh cannot read its configuration: ${stderr.trim().split('\n')[0]}`)
  const resolved = readResolved(stdout.toString())
  // Behind a jump host the name may mean nothing here. The address is needed only to notice NAT.
  const found = isIPv4(resolved.host)
    ? { address: resolved.host }
    : await lookup(resolved.host, 4).catch(() => undefined)
  return { ...resolved, address: found?.address }
}
