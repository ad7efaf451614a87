import { lookup } from 'node:dns/promises'
import { mkdtemp, rm } from 'node:fs/promises'
import { isIPv4 } from 'node:net'
import { tmpdir } from 'node:os'
import { UserError } from '#lib/errors.ts'
import { tryTool } from '#lib/host/run.ts'
import { printable } from '#lib/printable.ts'
import { type Destination, parseDestination, type Resolved, readResolved } from '../destination.ts'
import type { Login } from '../logins.ts'
import { type Code, script, sh } from '../script.ts'
import type { Machine } from '../settings.ts'
import {
  machineSettings,
  missingKeys,
  optionsOf,
  type Route,
  type Sudo,
  userRoute,
} from '../ssh-arguments.ts'
import { noSudoRefusal, sudoRefusal, wantsPassword } from '../ssh-refusals.ts'
import { type Shell, SshShell, Unreachable } from './shell.ts'
import { expandKeyPaths, offeredKeys } from './ssh-keys.ts'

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

const WHO = script('logging in', sh`id -u; id -un || :`)
const USER_LENGTH_MAX = 64
/** The path of a socket has about 100 bytes, and macOS's own temporary folder takes half of them. */
const TEMPORARY_LENGTH_MAX = 40

/** `Routes` finds the way to Orlop on each machine, by the user's ssh_config. It opens no connection. */
export class Routes {
  readonly #knownHosts: string
  readonly #resolve: (destination: string) => Promise<Resolved>
  readonly #routes = new Map<string, Promise<Route>>()

  constructor(
    knownHosts: string,
    resolve = (name: string) => configurationOf(userRoute(parseDestination(name))),
  ) {
    this.#knownHosts = knownHosts
    const known = new Map<string, Promise<Resolved>>()
    this.#resolve = name => known.get(name) ?? known.set(name, resolve(name)).get(name)!
  }

  async route(machine: Machine): Promise<Route> {
    const old = await this.#resolve(machine.ssh)
    const options = optionsOf(machineSettings(machine, old, this.#knownHosts))
    const { host } = parseDestination(machine.ssh)
    const key = JSON.stringify([machine.ssh, options])
    const withKeys = (orlop: Resolved) => ({ options: [...options, ...missingKeys(old, orlop)], host })
    if (!this.#routes.has(key)) this.#routes.set(key, configurationOf({ options, host }).then(withKeys))
    return await this.#routes.get(key)!
  }
}

/** `Ssh` is the user's own ssh. */
export class Ssh implements Reach {
  readonly #place: { folder: string; signal: AbortSignal }
  readonly #resolved = new Map<string, ReturnType<Reach['resolve']>>()
  readonly #routes: Routes
  readonly #shared = new Map<string, Shell>()
  readonly #shells: Shell[] = []
  #password = process.env.ORLOP_SUDO_PASSWORD

  private constructor(folder: string, knownHosts: string, signal: AbortSignal) {
    this.#place = { folder, signal }
    this.#routes = new Routes(knownHosts, destination => this.resolve(destination))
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
    return await offeredKeys(await this.resolve(destination))
  }

  async server(name: string, destination: string, asker?: Asker): Promise<Shell> {
    const typed = parseDestination(destination)
    const shell = this.#open(name, userRoute(typed), 'none', typed)
    const mayAsk = asker !== undefined
    const who = await shell.run(WHO, { mayAsk, showsBanner: true, ...(mayAsk && { timeoutMs: Infinity }) })
    const [id, user] = who.split('\n').map(line => printable(line).slice(0, USER_LENGTH_MAX))
    if (id === '0') return shell
    const way = await this.#wayToRoot(shell, user || 'USER', destination, asker)
    if (way.kind === 'refused') throw new Unreachable(name, way.reason, 'sudo')
    shell.sudo = way
    return shell
  }

  async #wayToRoot(
    shell: Shell,
    user: string,
    destination: string,
    asker?: Asker,
  ): Promise<Sudo | { kind: 'refused'; reason: string }> {
    const refused = (reason: string) => ({ kind: 'refused', reason }) as const
    // The check runs sh, as scripts do, since sudoers may allow only some programs. -k ignores a password that sudo
    // remembers from another login, and would forget in the middle of the work.
    let sudo = await attempt(shell, 'sudo', sh`sudo -n -k sh -c :`)
    if (sudo.kind === 'granted') return { kind: 'free' }
    const doas = await attempt(shell, 'doas', sh`doas -n sh -c :`)
    if (doas.kind === 'granted') return { kind: 'doas' }
    if (sudo.kind === 'missing')
      return refused(noSudoRefusal(doas.kind === 'missing' ? undefined : doas.said, user))
    for (const isAsked of asker === undefined ? [false] : [false, true]) {
      if (!wantsPassword(sudo.said)) break
      if (isAsked) this.#password = await asker!.secret(`Password for sudo on ${destination}: `)
      const password = this.#password
      if (password === undefined) continue
      // The password comes alone. sudo would take further lines for further tries, and three may lock the account.
      sudo = await attempt(shell, 'sudo', sh`printf '%s\\n' ${password} | sudo -k -S -p '' sh -c :`)
      if (sudo.kind === 'granted') return { kind: 'password', password }
    }
    if (!wantsPassword(sudo.said)) return refused(sudoRefusal(sudo.said, user, parseDestination(destination)))
    const hint = 'type it at a terminal, or set ORLOP_SUDO_PASSWORD'
    return refused(
      this.#password === undefined ? `sudo wants a password; ${hint}` : 'sudo refuses the password',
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
    return await this.#routes.route(machine)
  }

  #open(name: string, route: Route, kind: 'none' | 'free', destination?: Destination): SshShell {
    const shell = new SshShell(name, route, { kind }, { ...this.#place, ...(destination && { destination }) })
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

/** `attempt` runs a command that asks a program for root. */
async function attempt(
  shell: Shell,
  program: string,
  command: Code,
): Promise<{ kind: 'granted' | 'missing' | 'refused'; said: string }> {
  const code = sh`command -v ${program} > /dev/null || { echo missing; exit; }
said=$(${command} 2>&1) && echo granted || printf 'refused\\n%s' "$said"`
  const [kind, ...said] = (await shell.run(script('logging in', code))).split('\n')
  return { kind: kind === 'granted' || kind === 'missing' ? kind : 'refused', said: said.join('\n') }
}

async function configurationOf(route: Route): Promise<Resolved> {
  const { status, stdout, stderr } = await tryTool('ssh', ['-G', '-T', ...route.options, '--', route.host])
  if (status !== 0) throw new UserError(`ssh cannot read its configuration: ${stderr.trim().split('\n')[0]}`)
  const resolved = readResolved(stdout.toString())
  return { ...resolved, paths: await expandKeyPaths(resolved, route) }
}

async function resolve(destination: string): ReturnType<Reach['resolve']> {
  const resolved = await configurationOf(userRoute(parseDestination(destination)))
  // Behind a jump host the name may mean nothing here. The address is needed only to notice NAT.
  const found = isIPv4(resolved.host)
    ? { address: resolved.host }
    : await lookup(resolved.host, 4).catch(() => undefined)
  return { ...resolved, address: found?.address }
}
