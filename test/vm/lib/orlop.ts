import { join } from 'node:path'
import { Terminal } from '../../../build/vm/machine/host/terminal.ts'
import { patience } from '../../lib/pace.ts'
import { agreeing } from './agree.ts'
import { ROOT } from './image.ts'

const MAIN = join(ROOT, 'build/cli/main.ts')
/** `SOON_MS` bounds a wait. The longest is a unit's move: 30 s until a heartbeat expires, then Docker's first start. */
const SOON_MS = 180_000
const LOOK_MS = 1000
/** A login costs an emulated machine seconds, most of them to start systemd's user manager. The connection ends with QEMU. */
const ONE_LOGIN = ['-oControlMaster=auto', '-oControlPath=tests.sock', '-oControlPersist=600']

/** `Shown` holds a command's terminal output and exit status. */
export interface Shown {
  text: string
  status: number | null
}

/** The `orlop` command of one user, typed on a terminal. */
export class Orlop {
  /** Its ORLOP_HOME. */
  readonly home: string
  /** The last command that ended, with its output, to explain a wait that fails. */
  #last = ''

  constructor(home: string) {
    this.home = home
  }

  /** Types a command line. */
  open(...words: string[]): Terminal {
    return agreeing(
      Terminal.spawn({ file: process.execPath, args: [MAIN, ...words], env: this.#environment() }),
    )
  }

  /** Types a line of shell in the checkout. */
  shell(line: string): Terminal {
    return agreeing(
      Terminal.spawn({ file: '/bin/sh', args: ['-c', line], env: this.#environment() }, { cwd: ROOT }),
    )
  }

  /** `run` waits for a command to exit, with any status. */
  async run(...words: string[]): Promise<Shown> {
    const terminal = this.open(...words)
    const status = await terminal.ended
    this.#last = `\nlast: orlop ${words.join(' ')}\n${terminal.text}`
    return { text: terminal.text, status }
  }

  /** `shown` returns the output of a command that must succeed. */
  async shown(...words: string[]): Promise<string> {
    return await this.#expect(0, words)
  }

  /** `refused` returns the output of a command that must fail. */
  async refused(...words: string[]): Promise<string> {
    return await this.#expect(1, words)
  }

  /** `said` runs a command on a machine and returns its output. The command must succeed. */
  async said(machine: string, command: string): Promise<string> {
    return await this.shown('ssh', machine, '--', ...ONE_LOGIN, command)
  }

  /** `until` polls until the condition holds. */
  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const waitMs = patience(SOON_MS)
    const endMs = performance.now() + waitMs
    while (!(await holds())) {
      if (performance.now() > endMs)
        throw new Error(`${what}: not within ${Math.round(waitMs / 1000)} s${this.#last}`)
      await new Promise(resolve => setTimeout(resolve, LOOK_MS))
    }
  }

  #environment(): Record<string, string> {
    return { ...process.env, ORLOP_HOME: this.home, TERM: 'xterm' } as Record<string, string>
  }

  async #expect(wanted: number, words: string[]): Promise<string> {
    const { text, status } = await this.run(...words)
    if (status === wanted) return text
    throw new Error(`orlop ${words.join(' ')} ended with status ${status}:\n${text}`)
  }
}
