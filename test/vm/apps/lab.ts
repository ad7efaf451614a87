import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import type { AppBody } from '#lib/apps/shapes.ts'
import { findCompose } from '../../compat/lib/compose.ts'
import { patience } from '../../lib/pace.ts'
import type { Said } from '../fleet/fleetctl.ts'
import { ROOT } from '../lib/image.ts'
import { Orlop } from '../lib/orlop.ts'

export const MACHINES = ['core-01', 'core-02', 'core-03']
const SOON_MS = 400_000
const LOOK_MS = 3_000

/** `Lab` is a user's computer with project folders, and the cluster of `npm start`. */
export class Lab {
  readonly orlop: Orlop
  readonly folder: string
  /** The flags with which the machines were started. */
  upFlags: string[] = []
  /** The checkout whose fleetctl runs. */
  checkout = ROOT
  /** All that fleetctl has printed about plans and apps. */
  printed = ''
  /** The input of a command with `--password-stdin`. */
  password = ''
  /** The environment of fleetctl. */
  readonly env: NodeJS.ProcessEnv

  private constructor(home: string, compose: string) {
    this.orlop = new Orlop(home)
    this.folder = join(home, 'projects')
    this.env = { ...process.env, ORLOP_HOME: home, PATH: `${compose}:${process.env.PATH}` }
  }

  static async open(home: string): Promise<Lab> {
    const lab = new Lab(home, await findCompose())
    await mkdir(lab.folder, { recursive: true })
    return lab
  }

  /** Installs the extension, and waits until fleet knows all machines. */
  async installIngress(machines: readonly string[] = MACHINES): Promise<void> {
    await this.orlop.shown(
      'extension',
      'install',
      'ingress',
      ...machines.flatMap(name => ['--machine', name]),
    )
    await this.untilListed(machines)
  }

  /** Waits until fleet knows these machines. */
  async untilListed(machines: readonly string[] = MACHINES): Promise<void> {
    await this.orlop.until('the fleet', async () => {
      const { out } = await this.run('list-machines', '--no-legend')
      return out.trim().split('\n').length === machines.length
    })
  }

  async write(files: Readonly<Record<string, string>>): Promise<void> {
    for (const [name, text] of Object.entries(files)) {
      await mkdir(dirname(join(this.folder, name)), { recursive: true })
      await writeFile(join(this.folder, name), text, { mode: text.startsWith('#!') ? 0o755 : 0o644 })
    }
  }

  /** Starts `orlop fleetctl` in a process group of its own. */
  start(...words: string[]): { child: ChildProcess; said: Said; ended: Promise<Said> } {
    const args = [join(this.checkout, 'build/cli/main.ts'), 'fleetctl', ...words]
    const child = spawn(process.execPath, args, {
      cwd: this.folder,
      env: this.env,
      stdio: ['pipe', 'pipe', 'pipe'],
      detached: true,
    })
    child.stdin.end(words.includes('--password-stdin') ? this.password : '')
    const said = { out: '', err: '', status: 0 }
    child.stdout.setEncoding('utf8').on('data', text => (said.out += text))
    child.stderr.setEncoding('utf8').on('data', text => (said.err += text))
    const ended = once(child, 'close').then(([status]) => {
      if (words[0] !== 'exec') this.printed += said.out + said.err
      return { ...said, status: status ?? 255 }
    })
    return { child, said, ended }
  }

  run(...words: string[]): Promise<Said> {
    return this.start(...words).ended
  }

  /** Returns the status, the output and the errors as one text, and shows it in the test's log. */
  async shown(...words: string[]): Promise<string> {
    const { status, out, err } = await this.run(...words)
    process.stderr.write(
      `$ fleetctl ${words.join(' ')}\n${out}${err}${status === 0 ? '' : `status ${status}\n`}`,
    )
    return `${status} ${out}${err}`
  }

  /** Returns the output of a command that must succeed. */
  async said(...words: string[]): Promise<string> {
    const { out, err, status } = await this.run(...words)
    if (status !== 0)
      throw new Error(`fleetctl ${words.join(' ')} ended with status ${status}:\n${out}${err}`)
    return out
  }

  /** Waits for a state of an app, also through a time in which the cluster does not answer. */
  async until(name: string, what: string, holds: (app: AppBody) => boolean): Promise<AppBody> {
    for (const endAt = performance.now() + patience(SOON_MS); ; await pause(LOOK_MS)) {
      const { out, err, status } = await this.run('apps', '--json', name)
      if (status === 0 && holds(JSON.parse(out))) return JSON.parse(out)
      if (performance.now() > endAt) throw new Error(`${what}: not in time; last seen: ${out}${err}`)
    }
  }

  /** Waits until all instances of an app have passed. */
  untilReady(name: string): Promise<AppBody> {
    return this.until(name, 'all instances', ({ services }) =>
      services.every(one => one.ready === one.wanted),
    )
  }

  /** Runs a script of any length as root, and returns all that it prints, whatever its status. */
  async script(machine: string, script: string): Promise<string> {
    const command = 'f=$(mktemp); cat > $f; sudo bash $f </dev/null 2>&1'
    const args = [join(ROOT, 'build/cli/main.ts'), 'ssh', machine, '--', command]
    const child = spawn(process.execPath, args, { env: this.env, stdio: ['pipe', 'pipe', 'inherit'] })
    child.stdin.end(script)
    return await textOf(child.stdout)
  }

  /** Runs a command on each of these machines, and returns the lines of all. */
  async lines(command: string, machines: readonly string[] = MACHINES): Promise<string[]> {
    const texts = await Promise.all(machines.map(name => this.orlop.said(name, command)))
    return texts
      .flatMap(text => text.split(/\r?\n/))
      .filter(line => line.trim() !== '')
      .sort()
  }
}
