import { UserError } from '#lib/errors.ts'
import type { QmpClient } from '../../qmp/host/client.ts'
import { TimeoutError } from './deadline.ts'

/** The saved memory of a suspended machine, in its folder. It matches the disk only as it was at that moment. */
export const MEMORY_FILE = 'memory'

/** 1 GiB takes half a second; a slow disk under a large machine takes its time. */
const TRANSFER_MS = 600_000
const POLL_MS = 50
/** Lifts QEMU's default rate limit, which is meant for migration over a network. */
const BYTES_PER_SECOND = 2 ** 40

/**
 * Writes the memory and the devices of a paused machine to a file in its folder. Its disk is consistent then.
 *
 * @throws UserError when there is no room, or QEMU cannot
 */
export async function writeMemory(qmp: QmpClient, file: string): Promise<void> {
  await qmp.execute('migrate-set-parameters', { 'max-bandwidth': BYTES_PER_SECOND })
  await qmp.execute('migrate', { uri: `file:${file}` })
  await until('saving the memory', async () => {
    const answer = await qmp.execute('query-migrate')
    const { status, 'error-desc': reason } = answer as { status?: string; 'error-desc'?: string }
    if (status === 'failed' || status === 'cancelled')
      throw new UserError(`cannot save the machine's memory: ${reason ?? status}`)
    return status === 'completed'
  })
}

/** Returns the QEMU arguments that restore saved memory. */
export function memoryArguments(file: string): string[] {
  return ['-incoming', `file:${file}`]
}

/** Waits until QEMU has read the memory; the machine is paused then. */
export async function untilRead(qmp: QmpClient): Promise<void> {
  await until('restoring the memory', async () => {
    const { status } = (await qmp.execute('query-status')) as { status?: string }
    return status !== 'inmigrate'
  })
}

async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  const endMs = performance.now() + TRANSFER_MS
  while (!(await holds())) {
    if (performance.now() > endMs) throw new TimeoutError(`${what}: timed out after ${TRANSFER_MS / 1000} s`)
    await new Promise(resolve => setTimeout(resolve, POLL_MS))
  }
}
