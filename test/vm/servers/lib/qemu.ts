import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { qemuProgram } from '../../../../build/vm/machine/arguments.ts'
import type { Laboratory } from '../../lib/image.ts'

const HARMLESS = /warning: (TCG doesn't support requested feature|hub 0 with no nics)/

/** `Qemu` is an emulator that cannot outlive this process: the kernel kills it when its parent dies. */
export class Qemu {
  readonly child: ChildProcessWithoutNullStreams
  readonly #closed: Promise<unknown>

  /** Relative paths in `words` are in `folder`, which keeps those of sockets short. */
  constructor({ arch, host: { programs } }: Laboratory, folder: string, words: readonly string[]) {
    const { file, args, env } = programs.command(qemuProgram(arch), [
      ...['-nodefaults', '-no-user-config', '-display', 'none'],
      ...programs.dataFolders.flatMap(path => ['-L', path]),
      ...words,
    ])
    this.child = spawn('setpriv', ['--pdeathsig', 'KILL', file, ...args], {
      cwd: folder,
      env,
    })
    createInterface({ input: this.child.stderr }).on('line', line => {
      if (!HARMLESS.test(line)) console.error(line)
    })
    this.#closed = once(this.child, 'exit')
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL')
    await this.#closed
  }
}
