// Shell commands for tests that go on after a command has failed.

import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { patience } from '../../lib/pace.ts'
import { SLOW_COMMAND_MS } from './guest.ts'

/** The timeout of one boot. */
export const BOOT_MS = patience(400_000)
/** The longest that `once` waits for is the installation of an update, on one emulated processor. */
const WAIT_MS = patience(300_000)

/** `asRoot` runs a script as root and returns all that it printed, whatever its status. */
export async function asRoot(machine: Machine, script: string): Promise<string> {
  const encoded = Buffer.from(script).toString('base64')
  const command = `sudo bash -c "$(echo ${encoded} | base64 -d)" 2>&1 < /dev/null`
  return (await machine.ssh.exec(command, { timeoutMs: WAIT_MS + SLOW_COMMAND_MS })).stdout.trim()
}

/** `once` returns a script that waits until `condition` succeeds, and prints its output, or that it timed out. */
export function once(condition: string): string {
  const seconds = Math.round(WAIT_MS / 1000)
  const giveUp = `[ $SECONDS -gt ${seconds} ] && out="timed out after ${seconds} s: $out" && break`
  return `until out=$(${condition} 2>&1); do ${giveUp}; sleep 0.5; done; echo "$out"`
}

/** `reboot` runs a script that restarts the machine, and waits for the next boot. */
export async function reboot(machine: Machine, script = 'systemctl reboot'): Promise<string> {
  const count = machine.boots.length + 1
  const output = await asRoot(machine, script)
  await machine.waitBoot({ count, timeoutMs: BOOT_MS })
  return output
}
