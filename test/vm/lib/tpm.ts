import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'tap'
import { comma } from '../../../build/vm/machine/arguments.ts'
import { connectUnix } from '../../../build/vm/machine/host/sockets.ts'
import { openOriginals } from '../../compat/lib/programs.ts'
import { patience } from '../../lib/pace.ts'
import { machineFolder } from './guest.ts'

const START_TIMEOUT_MS = patience(30_000)
const RETRY_PAUSE_MS = 20
const SOCKET = 'tpm.sock'

/** A TPM 2.0, emulated by swtpm. It keeps its secrets until the test ends. */
export interface Tpm {
  /** `plug` returns `extra` arguments for one start of QEMU, because swtpm ends with the QEMU that used it. */
  plug(): Promise<string[]>
}

/** `makeTpm` makes a TPM that shares no secret with any other. */
export async function makeTpm(t: Test): Promise<Tpm> {
  const tools = await openOriginals('swtpm')
  const folder = await machineFolder(t)
  const socket = join(folder, SOCKET)
  const words = ['socket', '--tpm2', '--tpmstate', 'dir=.', '--ctrl', `type=unixio,path=${SOCKET}`]
  const { file, args, env } = tools.command('swtpm', words)
  let stop = async (): Promise<void> => undefined
  t.teardown(() => stop())
  return {
    async plug() {
      await stop()
      await rm(socket, { force: true })
      const child = spawn(file, args, { cwd: folder, env, stdio: ['ignore', 'ignore', 'inherit'] })
      const ended = once(child, 'exit')
      stop = async () => {
        child.kill('SIGKILL')
        await ended
      }
      await untilListening(socket)
      // biome-ignore format: a flag and its value belong on one line
      return [
        '-chardev', `socket,id=tpm,path=${comma(socket)}`,
        '-tpmdev', 'emulator,id=tpm,chardev=tpm',
        '-device', 'tpm-tis,tpmdev=tpm',
      ]
    },
  }
}

async function untilListening(socket: string): Promise<void> {
  const deadline = performance.now() + START_TIMEOUT_MS
  for (;;) {
    try {
      const connection = await connectUnix(socket, START_TIMEOUT_MS)
      connection.destroy()
      return
    } catch (cause) {
      if (performance.now() > deadline) throw new Error('swtpm did not start', { cause })
    }
    await sleep(RETRY_PAUSE_MS)
  }
}
