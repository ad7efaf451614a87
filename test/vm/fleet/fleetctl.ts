import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { processIo } from '../../../daemons/fleetctl/host/process.ts'
import type { Io } from '../../../daemons/fleetctl/io.ts'
import { runProgram } from '../../../daemons/fleetctl/program.ts'
import { ROOT } from '../lib/image.ts'

/** `Said` holds the output and exit status of a fleetctl command. */
export interface Said {
  out: string
  err: string
  status: number
}

/** `FleetctlOptions` configures a run of fleetctl. */
export interface FleetctlOptions {
  /** Its whole environment. */
  env: Readonly<Record<string, string>>
  /** Path of the program to run in place of `ssh`. */
  ssh?: string
}

/** Path of fleetctl's entry module. */
export const FLEETCTL = join(ROOT, 'daemons/fleetctl/main.ts')

/** `fleetctl` runs the real program inside this process, which skips only the process start-up. */
export async function fleetctl(words: readonly string[], options: FleetctlOptions): Promise<Said> {
  const said: Said = { out: '', err: '', status: 0 }
  const io: Io = {
    ...processIo(),
    out: text => {
      said.out += text
    },
    err: text => {
      said.err += text
    },
    env: options.env,
    argv: ['fleetctl', ...words],
    run: async (program, args) => {
      const ran = await runProcess(program === 'ssh' ? (options.ssh ?? program) : program, args, options.env)
      said.out += ran.out
      said.err += ran.err
      return ran.status
    },
    // This ID matches no machine of the cluster, so fleetctl sends every request to the machines.
    machineId: async () => '',
    joinSocket: () => Promise.reject(new Error('this is the far end of no tunnel')),
    isTerminal: false,
  }
  said.status = await runProgram(words, io)
  return said
}

/** Runs a command line of fleetctl as a process of its own. */
export async function spawnFleetctl(words: readonly string[], options: FleetctlOptions): Promise<Said> {
  return await runProcess(process.execPath, [FLEETCTL, ...words], options.env)
}

async function runProcess(
  program: string,
  args: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<Said> {
  const child = spawn(program, args, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const said: Said = { out: '', err: '', status: 0 }
  child.stdout.on('data', (chunk: Buffer) => {
    said.out += chunk.toString('utf8')
  })
  child.stderr.on('data', (chunk: Buffer) => {
    said.err += chunk.toString('utf8')
  })
  said.status = await new Promise<number>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', code => resolve(code ?? 255))
  })
  return said
}
