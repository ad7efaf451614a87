import { realpath } from 'node:fs/promises'
import { basename } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { SYSTEM_LABELS } from '../../plan/devices.ts'
import { locate, type Target } from './machine.ts'

/** These devices lie on STATE, and a link such as /dev/disk/by-label/STATE leads to one of them. */
const STATE_MAPPINGS = ['orlop-state', 'orlop-origin', 'orlop-cow', 'orlop-snapshot']

/** `systemRole` says which part of the running system a device is; undefined for a data device. */
export async function systemRole(node: string, target: Target): Promise<string | undefined> {
  const nameOf = (path: string) => realpath(locate(target, path)).then(basename, () => undefined)
  const name = basename(node)
  for (const label of SYSTEM_LABELS)
    if ((await nameOf(`/run/orlop/dev/${label.toLowerCase()}`)) === name)
      return `the system's partition ${label}`
  for (const mapping of STATE_MAPPINGS)
    if ((await nameOf(`/dev/mapper/${mapping}`)) === name) return "the system's partition STATE"
  const esp = await nameOf('/run/orlop/dev/esp')
  return esp !== undefined && (await nameOf(`/sys/block/${name}/${esp}`)) !== undefined
    ? 'the boot disk'
    : undefined
}

/** `needDataDevice` refuses the system's devices. Nothing else protects the ESP and the idle slot, which are not in use. */
export async function needDataDevice(name: string, node: string, target: Target): Promise<void> {
  const role = await systemRole(node, target)
  if (role !== undefined) throw new UserError(`${name} is ${role}, and is never wiped`, 'name another device')
}
