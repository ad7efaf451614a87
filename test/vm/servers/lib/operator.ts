// A person who types `orlop cluster` at a terminal.

import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify, stripVTControlCharacters } from 'node:util'
import type { Test } from 'tap'
import type { Arch } from '#lib/architecture.ts'
import { Terminal } from '../../../../build/vm/machine/host/terminal.ts'
import { temporaryFolder } from '../../../cli/lib/folder.ts'
import { findCompose } from '../../../compat/lib/compose.ts'
import { ROOT } from '../../lib/image.ts'
import { SUDO_PASSWORD } from './order.ts'
import { Site } from './site.ts'
import type { User } from './user.ts'

/** The site has no mirror unless a test brings one, and its servers are too small to build. */
export const NO_BUILDER = ['--builder', 'here', '--locked']
export const PASSPHRASE = 'only for this test'
const CHECKOUT = join(ROOT, 'build/cli/orlop.mjs')
const ERASE = '\r\x1b[K'
/** The questions of the commands, and what a person types. */
const ANSWERS: readonly [RegExp, string][] = [
  [/Password for sudo on \S+: $/, SUDO_PASSWORD],
  [/(New passphrase for the (?:keys|new key)|Repeat the passphrase|Passphrase of \S+): $/, PASSPHRASE],
  [/Turn the firewall on, .* \[Y\/n\] $/, ''],
  [/Type "(.*)" to go on: $/, '$1'],
  [/\? \[y\/N\] $/, 'y'],
]

interface Kill {
  at: RegExp
  afterMs: number
}

export interface Typed {
  status: number
  /** The lines that stay on the screen. */
  text: string
}

/** `openSite` starts a hoster that ends with the test. */
export async function openSite(t: Test, arch?: Arch): Promise<Site> {
  const site = await Site.open(await temporaryFolder(t, tmpdir(), 'orlop-site-'), arch)
  t.teardown(() => site[Symbol.asyncDispose]())
  return site
}

/** `installPackage` packs this checkout, installs it elsewhere, and returns its command. */
export async function installPackage(t: Test, flags: readonly string[] = []): Promise<string> {
  const place = await temporaryFolder(t, tmpdir(), 'orlop-package-')
  const npm = (cwd: string, ...words: string[]) =>
    promisify(execFile)('npm', [...words, '--no-audit', '--no-fund', '--loglevel=error'], { cwd })
  await npm(ROOT, 'pack', '--pack-destination', place)
  await npm(
    place,
    'install',
    '--prefix',
    place,
    '--prefer-offline',
    ...flags,
    `./${(await readdir(place))[0]}`,
  )
  return join(place, flags.includes('--global') ? 'bin/orlop' : 'node_modules/.bin/orlop')
}

function answer(terminal: Terminal, lastLine: string): void {
  for (const [question, reply] of ANSWERS) {
    const [asked] = question.exec(lastLine) ?? []
    if (asked !== undefined) terminal.write(`${asked.replace(question, reply)}\r`)
  }
}

/** `Operator` has a home, an SSH key, and a project folder. */
export class Operator {
  readonly user: User
  /** The folder where the commands are typed. */
  readonly folder: string
  readonly env: NodeJS.ProcessEnv
  /** The path of this person's `orlop`. */
  readonly command: string
  readonly #name: string
  readonly #watchers = new Map<RegExp, () => void>()

  private constructor(name: string, user: User, command: string, env: NodeJS.ProcessEnv) {
    this.#name = name
    this.user = user
    this.folder = join(user.home, 'project')
    this.command = command
    this.env = env
  }

  /** The cluster's folder begins with the user-data that leads machines to the site's registry. */
  static async open(site: Site, name: string, command = CHECKOUT): Promise<Operator> {
    const user = await site.user(name)
    const inherited = Object.entries(user.env).filter(
      ([key]) => !/^(XDG_|npm_lifecycle|DOCKER|BUILDX)/.test(key),
    )
    const PATH = `${user.env.PATH}:${await findCompose()}`
    const env = {
      ...Object.fromEntries(inherited),
      PATH,
      USER: name,
      TMPDIR: await mkdtemp(join(user.home, 't')),
    }
    const operator = new Operator(name, user, command, env)
    await operator.write({ 'cluster/user-data.yml': site.userData })
    return operator
  }

  /** Returns the same person with another `orlop`, such as an earlier release's. */
  using(command: string): Operator {
    return new Operator(this.#name, this.user, command, this.env)
  }

  async write(files: Readonly<Record<string, string>>): Promise<void> {
    for (const [name, text] of Object.entries(files)) {
      await mkdir(dirname(join(this.folder, name)), { recursive: true })
      await writeFile(join(this.folder, name), text)
    }
  }

  read(name: string): Promise<string> {
    return readFile(join(this.folder, name), 'utf8')
  }

  /** Returns every file of the cluster's folder. */
  async files(): Promise<Record<string, string>> {
    const entries = await readdir(join(this.folder, 'cluster'), { recursive: true, withFileTypes: true })
    const paths = entries.flatMap(one =>
      one.isFile() ? join(one.parentPath, one.name).slice(this.folder.length + 1) : [],
    )
    return Object.fromEntries(
      await Promise.all(paths.sort().map(async path => [path, await this.read(path)])),
    )
  }

  /**
   * Types a command, and answers its questions.
   *
   * @param kill ends the command and its children without warning, so long after the screen shows these words
   */
  type(words: readonly string[], kill?: Kill): Promise<Typed> {
    const args = ['-c', 'echo $$; exec "$@"', 'sh', process.execPath, this.command, 'cluster', ...words]
    const terminal = Terminal.spawn(
      { file: 'sh', args, env: this.env as Record<string, string> },
      { cwd: this.folder, columns: 200 },
    )
    return this.#follow(terminal, `orlop cluster ${words.join(' ')}`, kill)
  }

  /** Like `type`, for a line of shell in which `orlop` is the installed command. */
  enter(line: string): Promise<Typed> {
    return this.#follow(this.#spawnShell(`echo $$\n${line}`), line)
  }

  /** The terminal's first line is the ID of its process group. */
  async #follow(terminal: Terminal, title: string, kill?: Kill): Promise<Typed> {
    console.log(`# ${this.#name}$ ${title.replaceAll('\n', '\n# ')}`)
    const lines: string[] = []
    let [open, pid] = ['', 0]
    let killer: NodeJS.Timeout | undefined
    terminal.onData(data => {
      const parts = (open + data).split('\n')
      if (kill?.at.test(open + data)) killer ??= setTimeout(() => process.kill(-pid, 'SIGKILL'), kill.afterMs)
      for (const [words, tell] of this.#watchers) if (words.test(open + data)) tell()
      open = parts.pop()!.split(ERASE).at(-1)!
      for (const part of parts) {
        const line = stripVTControlCharacters(part.split(ERASE).at(-1)!).trimEnd()
        if (pid === 0) pid = Number(line)
        else console.log(`#   ${lines[lines.push(line) - 1]}`)
      }
      answer(terminal, open)
    })
    const status = await terminal.ended
    clearTimeout(killer)
    if (status !== 0) console.log(`#   status ${status}`)
    return { status, text: lines.join('\n') }
  }

  /** Waits until the screen of a command shows these words, be it only in a line of progress. */
  async sees(words: RegExp): Promise<void> {
    await new Promise<void>(tell => this.#watchers.set(words, tell))
    this.#watchers.delete(words)
  }

  /** Types a line of shell, in which `orlop` is the installed command, and answers its questions. */
  shell(line: string): Terminal {
    const terminal = this.#spawnShell(line)
    let open = ''
    terminal.onData(data => {
      open = (open + data).split('\n').at(-1)!.split(ERASE).at(-1)!
      answer(terminal, open)
    })
    return terminal
  }

  #spawnShell(line: string): Terminal {
    const env = { ...this.env, PATH: `${this.env.PATH}:${dirname(this.command)}` }
    return Terminal.spawn({ file: 'sh', args: ['-c', line], env }, { cwd: this.folder, columns: 200 })
  }

  /** Returns the screen of a command that must succeed. */
  async said(...words: string[]): Promise<string> {
    const { status, text } = await this.type(words)
    if (status !== 0)
      throw new Error(`orlop cluster ${words.join(' ')} ended with status ${status}:\n${text}`)
    return text
  }

  /** Runs the user's own ssh, and returns its output. */
  async ssh(destination: string | string[], command: string): Promise<string> {
    const words = ['-o', 'BatchMode=yes', destination, command].flat()
    return (await promisify(execFile)('ssh', words, { env: this.env })).stdout.trim()
  }
}
