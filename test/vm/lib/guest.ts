import { mkdtemp, rm } from 'node:fs/promises'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { Machine } from '../../../build/vm/machine/host/machine.ts'
import { CPUS, type MachineOptions } from '../../../build/vm/machine/plan.ts'
import { patience } from '../../lib/pace.ts'
import type { Laboratory } from './image.ts'

/** The timeout of a test file allows for boots under TCG on a busy host. */
export const FILE_TIMEOUT_MS = patience(1_400_000)
/** The timeout of a guest command allows for the first `docker run`, which starts dockerd, pulls, and runs. */
export const SLOW_COMMAND_MS = patience(200_000)
/** A guest with more processors than the runner gives it spends its time waiting for itself. */
export const GUEST_CPUS = Math.min(CPUS, Number(process.env.ORLOP_TEST_CORES ?? availableParallelism()))

/** A folder for a machine, removed after the test. */
export async function machineFolder(t: Test): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-vm-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  return folder
}

/** Starts a machine that ends with the test. */
export async function startMachine(
  t: Test,
  laboratory: Laboratory,
  options: Omit<MachineOptions, 'name' | 'folder'> & { folder?: string },
): Promise<Machine> {
  const folder = options.folder ?? (await machineFolder(t))
  const machine = await Machine.start(
    {
      name: 'test',
      arch: laboratory.arch,
      cpus: GUEST_CPUS,
      registry: laboratory.registry,
      ...options,
      folder,
    },
    laboratory.host,
  )
  t.teardown(() => machine.close())
  return machine
}

/** `said` runs a command in the guest and returns its trimmed stdout. */
export async function said(machine: Machine, command: string): Promise<string> {
  return (await machine.ssh.output(command, { timeoutMs: SLOW_COMMAND_MS })).trim()
}

/** Restarts the guest from within and waits until it is up again. */
export async function restart(machine: Machine, command = 'sudo systemctl reboot'): Promise<void> {
  const count = machine.boots.length + 1
  // The connection may end before the command's status comes.
  await machine.ssh.exec(command)
  await machine.waitBoot({ count })
}
