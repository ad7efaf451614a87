// The cluster of `npm start`, as one checkout or another starts it.

import { execFile } from 'node:child_process'
import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { UserError } from '#lib/errors.ts'
import type { MachineStatus } from '../../../build/cli/host/status.ts'
import { Machine, type MachineHost } from '../../../build/vm/machine/host/machine.ts'
import { Lab, MACHINES } from '../../vm/apps/lab.ts'
import { type Keeper, keepMachines } from '../../vm/lib/keeper.ts'
import { measureIdleMemory } from '../boots.ts'
import { cpuMicros } from '../host.ts'
import { CONTAINERS, type Cost, type Start } from './report.ts'

/** The daemons give back what they needed for their start. */
const SETTLE_MS = 60_000
const OUTPUT_BYTES_MAX = 1 << 24
const USAGE = `grep ^processes /proc/stat; systemctl show --property=Id,CPUUsageNSec '*.service' init.scope user.slice`
const COMMAND = 'httpd -f -h /tmp'

/** `orlopOf` runs a checkout's own `orlop`, and returns the JSON that it prints. */
export async function orlopOf<T>(checkout: string, words: string[], env: NodeJS.ProcessEnv): Promise<T> {
  const args = [join(checkout, 'build/cli/main.ts'), ...words, '--json']
  const options = { env: { ...process.env, ...env }, maxBuffer: OUTPUT_BYTES_MAX }
  return JSON.parse((await promisify(execFile)(process.execPath, args, options)).stdout)
}

/** `BenchCluster` is three machines that end with it. */
export class BenchCluster {
  readonly #lab: Lab
  readonly #host: MachineHost
  readonly #keeper: Keeper
  #machines: MachineStatus[] = []

  private constructor(lab: Lab, host: MachineHost) {
    this.#lab = lab
    this.#host = host
    this.#keeper = keepMachines(lab.orlop.home)
  }

  static async open(host: MachineHost): Promise<BenchCluster> {
    return new BenchCluster(await Lab.open(await mkdtemp(join(tmpdir(), 'orlop-bench-'))), host)
  }

  /** The ORLOP_HOME of the machines. */
  get home(): string {
    return this.#lab.orlop.home
  }

  /** The checkout's own command starts the machines, because its choices for QEMU are part of the cost. */
  async start(checkout: string, env: NodeJS.ProcessEnv): Promise<Start> {
    const began = performance.now()
    const { machines, isEtcdHealthy } = await orlopOf<{ machines: MachineStatus[]; isEtcdHealthy: boolean }>(
      checkout,
      ['up'],
      { ...this.#lab.env, ...env },
    )
    const micros = await Promise.all(machines.map(({ pid }) => cpuMicros(pid!)))
    const wallSeconds = (performance.now() - began) / 1000
    if (!isEtcdHealthy)
      throw new UserError(`the cluster of ${checkout} is not healthy`, 'run this on an idle host')
    this.#machines = machines
    const usage = (await Promise.all(MACHINES.map(name => this.#lab.script(name, USAGE)))).join('\n')
    const processes = [...usage.matchAll(/^processes (\d+)/gm)].map(([, count]) => Number(count))
    return {
      cpuSeconds: micros.reduce((a, b) => a + b) / 1e6,
      wallSeconds,
      processes,
      unitSeconds: unitSeconds(usage),
    }
  }

  /** `memory` returns the MiB in use on each machine, once it has settled. */
  async memory(): Promise<number[]> {
    await pause(SETTLE_MS)
    return await Promise.all(
      this.#machines.map(async ({ folder }) => {
        await using machine = (await Machine.open(folder, this.#host))!
        return await measureIdleMemory(machine)
      }),
    )
  }

  /** `containers` runs the same containers by Docker on the second machine, and as an app on the third. */
  async containers(idle: readonly number[]): Promise<Record<'docker' | 'app', Cost>> {
    const lab = this.#lab
    const grow = async (from: number, to: number): Promise<number[]> => {
      const web = `{image: busybox, init: true, command: ${COMMAND}, scale: ${to}, volumes: ["data:/data"]}`
      await lab.write({ 'ten/compose.yaml': `services: {web: ${web}}\nvolumes: {data: }\n` })
      await lab.said('deploy', '--yes', 'ten/compose.yaml', '--home', MACHINES[2]!)
      // A deploy may start appd on every machine, and that is no cost of Docker's.
      const run = `for i in $(seq ${to - from}); do docker run -d --init -v data:/data busybox ${COMMAND}; done; sudo systemctl stop appd`
      await lab.orlop.said(MACHINES[1]!, run)
      return (await this.memory()).map((used, at) => used - idle[at]!)
    }
    const [one, all] = [await grow(0, 1), await grow(1, CONTAINERS)]
    return { docker: { one: one[1]!, all: all[1]! }, app: { one: one[2]!, all: all[2]! } }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#keeper.end()
  }
}

/** `unitSeconds` returns the mean of the machines for each unit. */
function unitSeconds(usage: string): Record<string, number> {
  const seconds: Record<string, number> = {}
  for (const block of usage.split(/\n\n|^processes.*/m)) {
    const [unit, nanos] = [/^Id=(.+)/m, /^CPUUsageNSec=(\d+)/m].map(pattern => pattern.exec(block)?.[1])
    if (unit !== undefined) seconds[unit] = (seconds[unit] ?? 0) + Number(nanos ?? 0) / 1e9 / MACHINES.length
  }
  return seconds
}
