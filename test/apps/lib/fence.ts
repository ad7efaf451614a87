// The image's fence below a folder. The cgroups are plain files, and the clocks are those of the host or of the test.

import { type ChildProcess, spawn } from 'node:child_process'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

const SCRIPT = join(import.meta.dirname, '../../../image/overlay/usr/lib/orlop/apps/fence')

/** `startFence` runs the script, which looks 20 times a second. */
export function startFence(root: string): ChildProcess {
  const env = { ...process.env, ORLOP_FENCE_ROOT: root, ORLOP_FENCE_LOOK: '0.05' }
  return spawn('setpriv', ['--pdeathsig', 'KILL', SCRIPT], { env, stdio: ['ignore', 'ignore', 'inherit'] })
}

/** `Cgroup` is that of one container, as systemd names it. */
export class Cgroup {
  readonly #folder: string

  constructor(root: string, id: string, name = `containers.slice/docker-${id}.scope`) {
    this.#folder = `${root}/sys/fs/cgroup/${name}`
  }

  async make(isFrozen = false): Promise<this> {
    await mkdir(this.#folder, { recursive: true })
    await writeFile(`${this.#folder}/cgroup.freeze`, `${Number(isFrozen)}\n`)
    return this
  }

  async isFrozen(): Promise<boolean> {
    // The script truncates the file before it writes.
    for (;;) {
      const text = await readFile(`${this.#folder}/cgroup.freeze`, 'utf8')
      if (text !== '') return text === '1\n'
    }
  }
}
