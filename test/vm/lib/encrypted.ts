import { createReadStream } from 'node:fs'
import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { said } from './guest.ts'
import type { Releases } from './releases.ts'
import { asRoot, BOOT_MS, once } from './shell.ts'

export const RECOVERY_KEY = /(?:[b-v]{8}-){7}[b-v]{8}/
export const BOUND = 'STATE is encrypted, and open.\nThe TPM opens it, bound to PCR 7.'
/** With two emulated processors on a busy host, one can lose its timer while the kernel starts. These tests boot often. */
export const ONE_CPU = { cpus: 1 }
export const SETTLED = 'systemctl is-system-running --wait'

/** `diskHolds` searches every byte of a raw disk for a text. */
export async function diskHolds(path: string, text: string): Promise<boolean> {
  let tail = Buffer.alloc(0)
  for await (const chunk of createReadStream(path, { highWaterMark: 8 << 20 })) {
    if (chunk.includes(text) || Buffer.concat([tail, chunk.subarray(0, text.length)]).includes(text))
      return true
    tail = chunk.subarray(-text.length)
  }
  return false
}

/** `shown` waits until the console shows a text. */
export async function shown(machine: Machine, pattern: string | RegExp): Promise<string> {
  return (await machine.console.waitFor(pattern, { timeoutMs: BOOT_MS }))[0]
}

/** `stateMiB` returns the size of the file system on STATE. */
export async function stateMiB(machine: Machine): Promise<number> {
  return Number(await said(machine, 'df -m --output=size /var | tail -1'))
}

/** `fetchUpdate` puts the newest release into the other slot, and leaves the restart to the caller. */
export async function fetchUpdate(machine: Machine, { mirror }: Releases): Promise<void> {
  await asRoot(
    machine,
    `printf 'MIRROR=${mirror}\\nREBOOT_STRATEGY=off\\n' > /etc/coreos/update.conf; ${once('test -e /run/orlop/boot-complete')}`,
  )
  await machine.ssh.output('sudo update_engine_client -update', { timeoutMs: BOOT_MS })
}
