import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { said } from './guest.ts'
import type { Laboratory } from './image.ts'

/**
 * A machine on which only the firmware itself may write its variables, and so its keys. Without KVM this firmware waits for
 * ever for a second processor.
 */
export const SECURE_MACHINE = {
  firmware: 'uefi',
  cpus: 1,
  extra: ['-machine', 'smm=on', '-global', 'driver=cfi.pflash01,property=secure,value=on'],
} as const

/**
 * The laboratory with firmware that has Secure Boot on.
 *
 * @param variables of the firmware; by default it has the keys that computers are sold with
 */
export function withSecureBoot(
  laboratory: Laboratory,
  variables = laboratory.tools.path('usr/share/OVMF/OVMF_VARS_4M.ms.fd'),
): Laboratory {
  const { host, tools } = laboratory
  const ovmf = { code: tools.path('usr/share/OVMF/OVMF_CODE_4M.secboot.fd'), variables }
  return { ...laboratory, host: { ...host, programs: { ...host.programs, ovmf } } }
}

/** Changes one bit in the middle of the kernel of slot a. */
export async function damageKernel(machine: Machine): Promise<void> {
  await said(
    machine,
    `sudo mount /run/orlop/dev/esp /mnt
     byte=$(sudo od -An -tu1 -j6000000 -N1 /mnt/a/vmlinuz)
     printf "\\\\$(printf %o $((byte ^ 1)))" | sudo dd of=/mnt/a/vmlinuz bs=1 seek=6000000 conv=notrunc status=none
     sudo umount /mnt`,
  )
}
