// Pages for real machines have blocks of shell, which their reader types on a workstation.

import { execFile } from 'node:child_process'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Test } from 'tap'
import type { Cache } from '../../../build/cache/host/cache.ts'
import { patience } from '../../lib/pace.ts'
import { ROOT } from './image.ts'
import type { Orlop } from './orlop.ts'

const BLOCK_MS = 600_000
/** The machines' addresses exist only on their own switch. */
const SSH = `#!/bin/sh
name=core-0\${1#core@172.17.8.10}
shift
PATH=\${PATH#*:} exec '${process.execPath}' build/cli/main.ts ssh $name -- "$*"
`

/** `here` replaces the manual's addresses by those of the machines of `orlop up`, and of `outside.ts`. */
export function here(text: string): string {
  return text.replaceAll('10.0.0.10', '172.17.8.10').replaceAll('10.0.0.20', '10.0.2.20')
}

/** `Workstation` types the blocks of one page in the checkout. Its `ssh` reaches the machines of an ORLOP_HOME. */
export class Workstation {
  /** The user's home folder. */
  readonly home: string
  readonly #page: string
  readonly #blocks: readonly string[]
  readonly #env: NodeJS.ProcessEnv

  private constructor(page: string, text: string, orlop: Orlop, cache: Cache) {
    this.home = join(orlop.home, 'user')
    this.#page = page
    this.#blocks = [...text.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, block]) => here(block!))
    const PATH = `${join(this.home, 'bin')}:${process.env.PATH}`
    this.#env = { ...process.env, HOME: this.home, ORLOP_HOME: orlop.home, ORLOP_CACHE: cache.root, PATH }
  }

  static async open(page: string, orlop: Orlop, cache: Cache): Promise<Workstation> {
    const station = new Workstation(page, await readFile(join(ROOT, 'docs', page), 'utf8'), orlop, cache)
    await mkdir(join(station.home, 'bin'), { recursive: true })
    await writeFile(join(station.home, 'bin/ssh'), SSH, { mode: 0o755 })
    return station
  }

  /** Returns the first block of the page that has these words. */
  take(words: string): string {
    const block = this.#blocks.find(text => text.includes(words))
    if (block === undefined) throw new Error(`docs/${this.#page} has no command with '${words}'`)
    return block
  }

  /** Runs that block, which must succeed, and returns its output. `before` is typed into the same shell first. */
  async run(t: Test, words: string, before = ''): Promise<string> {
    const options = { cwd: ROOT, env: this.#env, timeout: patience(BLOCK_MS) }
    const running = promisify(execFile)('bash', ['-eo', 'pipefail', '-c', before + this.take(words)], options)
    running.child.stdin!.end()
    const { stdout } = await running
    t.comment(`${words}: ${stdout}`)
    return stdout
  }
}
