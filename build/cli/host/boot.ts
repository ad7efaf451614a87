import { UserError } from '#lib/errors.ts'
import { unlessAborted } from '../../vm/machine/host/deadline.ts'
import { BOOT_TIMEOUT_MS, type Machine } from '../../vm/machine/host/machine.ts'
import type { Boot, Marker } from '../../vm/machine/transcript.ts'
import type { CliContext } from '../command.ts'

/** Twice the timeout of tests, because the user's host may be slow. */
const TIMEOUT_MS = 2 * BOOT_TIMEOUT_MS
/** Added for each other machine that boots at the same time, since they share the host's processors. */
const TIMEOUT_PER_OTHER_MS = BOOT_TIMEOUT_MS / 2

/**
 * Reports the progress of a machine's boot, until it is complete.
 *
 * @param beside how many others boot at the same time
 * @param ssh it also waits until SSH lets the user in
 * @throws UserError when it fails, takes too long, or is interrupted; the machine is left as it is
 */
export async function watchBoot(
  machine: Machine,
  beside: number,
  context: CliContext,
  ssh = true,
): Promise<Boot> {
  const { name } = machine
  const task = context.progress.begin(`Booting ${name}`)
  const off = machine.console.onMarker(marker => {
    const line = describeMarker(marker)
    if (line) context.progress.note(`  ${name}: ${line}`)
  })
  try {
    const timeoutMs = TIMEOUT_MS + beside * TIMEOUT_PER_OTHER_MS
    return await unlessAborted(machine.waitBoot({ timeoutMs, ssh }), context.signal)
  } catch (error) {
    if (context.signal.aborted) throw leftBooting(name, 'stopped waiting')
    if (error instanceof UserError) throw error
    throw leftBooting(name, error instanceof Error ? error.message : String(error))
  } finally {
    off()
    task.end()
  }
}

/** `leftBooting` returns the error for a machine that did not come up, and still runs. */
export function leftBooting(name: string, reason: string): UserError {
  return new UserError(
    `machine ${name}: ${reason}`,
    `it was not stopped: see \`npm run orlop -- console ${name}\`, or remove it with \`npm run orlop -- destroy ${name}\``,
  )
}

/** Describes a marker for the user. Returns undefined for markers that add no information. */
export function describeMarker(marker: Marker): string | undefined {
  switch (marker.kind) {
    case 'grub':
      return `boot loader chose slot ${marker.slot} (${marker.tries} tries left after this one)`
    case 'initrd':
      return 'kernel runs, root file system verified and mounted'
    case 'login':
      return 'login prompt'
    case 'complete':
      return `boot complete, slot ${marker.slot} is good`
    case 'failed':
      return `boot failed: ${marker.reason}`
  }
}
