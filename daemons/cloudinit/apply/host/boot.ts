import { realpath } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { KERNEL_ARGUMENTS_FILE, signedWords } from '#lib/kernel-arguments.ts'
import { BOOT_DISK, isRootEntry, partitionNames } from '../../plan/devices.ts'
import type { KernelArgumentsStep, Step } from '../../plan/plan.ts'
import { lstatIfThere, makeParents } from './files.ts'
import { complaint, locate, readText, type Target } from './machine.ts'
import { systemRole } from './system-disk.ts'

/** grow-state leaves the free space alone until each device in this file exists. */
const AWAITED_FILE = '/run/orlop/awaited-partitions'

/**
 * `applyKernelArguments` hands the arguments to slotctl, and restarts a machine that is booting without them.
 *
 * @param isBooting is false when the configuration is applied by hand
 */
export async function applyKernelArguments(
  step: KernelArgumentsStep,
  isBooting: boolean,
  target: Target,
): Promise<{ changed: boolean; isRestarting: boolean }> {
  const words = (await readText(locate(target, '/proc/cmdline')))?.trim().split(/\s+/) ?? []
  const isMet =
    step.add.every(word => words.includes(word)) && !step.remove.some(word => words.includes(word))
  if (isMet && !words.some(word => word.startsWith('orlop.slot=')))
    return { changed: false, isRestarting: false }
  const path = locate(target, KERNEL_ARGUMENTS_FILE)
  const text = `${signedWords(step).join('\n')}\n`
  const changed = (await readText(path)) !== text
  await makeParents(KERNEL_ARGUMENTS_FILE, target)
  if (changed) await replaceFile(path, text)
  const ran = await target.run('slotctl', ['kernel-arguments', '--json'])
  if (ran.status !== 0) throw new UserError(complaint(ran).replace(/^slotctl: /, ''))
  const { state, message } = JSON.parse(ran.stdout) as { state: string; message: string }
  // A configuration that differs at each boot must not restart the machine for ever.
  const isRestarting = state === 'next-boot' && isBooting && !words.includes('orlop.trial=1')
  if (!isRestarting) {
    if (state !== 'active') (target.warn ?? target.log)(message)
    return { changed, isRestarting }
  }
  target.log(`${message}: restarting, and the rest is applied then`)
  const restart = await target.run('systemctl', [
    '--no-block',
    '--job-mode=replace-irreversibly',
    'start',
    'reboot.target',
  ])
  if (restart.status !== 0)
    throw new UserError(`${message}, and the machine cannot restart: ${complaint(restart)}`)
  return { changed, isRestarting }
}

/** `checkEncryptedState` warns if STATE is on a disk in plain text. One that is in use is never converted. */
export async function checkEncryptedState(target: Target): Promise<void> {
  const has = async (path: string) => (await lstatIfThere(locate(target, path))) !== undefined
  const warn = target.warn ?? target.log
  if ((await has('/run/orlop/dev/state')) && !(await has('/dev/mapper/orlop-state')))
    warn(
      'STATE is NOT encrypted; use orlop-install -d DISK --encrypt tpm2, or an image of orlop build --encrypt-state',
    )
}

/** `growState` makes room for fetched files. orlop-state-grow.service runs only later, and reports a failure. */
export async function growState(target: Target): Promise<void> {
  if ((await lstatIfThere(locate(target, '/run/orlop/dev/state'))) !== undefined)
    await target.run('/usr/lib/orlop/grow-state', [])
}

/** `reserveRoom` keeps STATE from growing over partitions that the boot disk is still to get. STATE cannot shrink. */
export async function reserveRoom(steps: readonly Step[], target: Target): Promise<void> {
  const lines: string[] = []
  for (const step of steps) {
    // The boot disk is never wiped, so such a step was meant for another disk.
    if (step.kind !== 'partitions' || step.wipe) continue
    const node = (await unlessAbsent(realpath(locate(target, step.device)))) ?? step.device
    if (step.device !== BOOT_DISK && (await systemRole(node, target)) !== 'the boot disk') continue
    for (const one of step.partitions)
      if (one.present && !isRootEntry(one))
        lines.push(...partitionNames(step.device, one).map(name => `${name}\n`))
  }
  if (lines.length === 0) return
  await makeParents(AWAITED_FILE, target)
  await replaceFile(locate(target, AWAITED_FILE), lines.join(''))
}
