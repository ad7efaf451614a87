import { readFile, realpath } from 'node:fs/promises'
import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import type { FilesystemStep } from '../../plan/plan.ts'
import {
  describeHeld,
  fits,
  type Held,
  hasActed,
  judge,
  parseWipes,
  type Verdict,
  WIPES_FILE,
  type Wipes,
  withWipe,
} from '../wipes.ts'
import { lstatIfThere, makeParents } from './files.ts'
import { complaint, locate, STATE_LOST, type Target } from './machine.ts'
import { needReadable } from './readable.ts'
import { needDataDevice } from './system-disk.ts'

/** `NOTHING_FOUND` is the exit status of blkid(8) when it recognizes nothing on a device, or cannot open it. */
const NOTHING_FOUND = 2
const BY_LABEL = /^\/dev\/disk\/by-label\/([^/\\]+)$/

/**
 * `applyFilesystem` makes a file system on a device that is blank, or whose wipe has not acted yet.
 *
 * @param entries all file systems of the configuration
 * @param free unmounts the device before it is wiped
 */
export async function applyFilesystem(
  step: FilesystemStep,
  target: Target,
  entries: readonly FilesystemStep[] = [],
  free?: () => Promise<void>,
): Promise<boolean> {
  const held = await probe(step.device, target)
  const record = step.wipe ? await readWipes(target) : 'no wipe is asked for'
  const verdict = judge(step, held, record, entries)
  if (verdict.action === 'refuse') throw new UserError(verdict.why)
  if (verdict.action === 'keep') {
    if (verdict.why !== undefined) target.log(`${step.device} is not wiped: ${verdict.why}`)
    if (typeof record !== 'string') await note(record, withWipe(record, step, held.uuid), target)
    return false
  }
  // A link such as /dev/disk/by-label/… goes away with the old file system.
  const node = target.root === '/' ? await realpath(step.device) : step.device
  await needDataDevice(step.device, node, target)
  if (typeof record === 'string') {
    await make(step, node, target)
    return true
  }
  // The record is flushed before the disk is touched, and takes effect once the disk is blank. After a power cut the
  // device is therefore untouched, blank, or recorded, and each of these states leads to exactly one new file system.
  await save(withWipe(record, step), step, target, async () => {
    if (verdict.action !== 'wipe') return
    await free?.()
    await erase(step, node, target)
  })
  await make(step, node, target)
  await note(record, withWipe(record, step, (await probe(node, target)).uuid), target)
  return true
}

/**
 * `adoptFilesystems` records the wipes of a configuration that was applied at an earlier boot, and changes no disk. An
 * earlier release kept no record, and a disk may have been replaced since.
 */
export async function adoptFilesystems(steps: readonly FilesystemStep[], target: Target): Promise<void> {
  const wiping = steps.filter(step => step.wipe)
  if (wiping.length === 0) return
  const before = await readWipes(target)
  if (typeof before === 'string') return
  let record = before
  for (const step of wiping) {
    const held = await probe(step.device, target).catch((): Held => ({}))
    if (fits(step, held)) record = withWipe(record, step, held.uuid)
    else if (!record.wipes.some(({ device }) => device === step.device)) record = withWipe(record, step)
  }
  await note(before, record, target)
}

/** `foretellWipe` says for a dry run what the wipe of an entry would do on this machine. */
export async function foretellWipe(
  step: FilesystemStep,
  target: Target,
  entries: readonly FilesystemStep[],
): Promise<string> {
  const unseen = `DESTROYS all data on ${step.device}, unless this entry has already wiped it on the machine`
  // The disks of a workstation say nothing about the machine that the configuration is for.
  if ((await lstatIfThere(locate(target, '/run/orlop'))) === undefined) return unseen
  const record = await readWipes(target)
  const held = await probe(step.device, target).catch(() => undefined)
  if (held === undefined) {
    if (typeof record === 'string') return `not wiped: ${record}`
    return hasActed(record, step) ? 'not wiped: this entry has already wiped it once' : unseen
  }
  return describeVerdict(judge(step, held, record, entries), held)
}

/** `judgeFilesystem` decides about a device that will hold `held` when its turn comes. */
export async function judgeFilesystem(
  step: FilesystemStep,
  held: Held,
  target: Target,
  entries: readonly FilesystemStep[],
): Promise<Verdict> {
  return judge(step, held, await readWipes(target), entries)
}

/** `describeVerdict` words a verdict for a dry run. */
export function describeVerdict(verdict: Verdict, held: Held): string {
  if (verdict.action === 'keep') return verdict.why === undefined ? 'kept' : `not wiped: ${verdict.why}`
  if (verdict.action === 'refuse') return `fails: ${verdict.why}`
  return verdict.action === 'make' ? 'the device is blank' : `DESTROYS the ${describeHeld(held)} on it`
}

/** `readWipes` returns the record of wipes, or the reason why it is unknown. */
async function readWipes(target: Target): Promise<Wipes | string> {
  if ((await lstatIfThere(locate(target, STATE_LOST))) !== undefined)
    return 'STATE is lost, and with it the record of earlier wipes'
  // Only ENOENT means that there is no record. After any other error it counts as damaged, so nothing is wiped.
  const text = await readFile(locate(target, WIPES_FILE), 'utf8').catch(error =>
    errorCode(error) === 'ENOENT' ? undefined : '',
  )
  return parseWipes(text) ?? `${WIPES_FILE} cannot be read`
}

/** `save` writes the record, and runs `between` after it is flushed and before it replaces the old one. */
async function save(record: Wipes, step: FilesystemStep, target: Target, between: () => Promise<void>) {
  try {
    await write(record, target, between)
  } catch (error) {
    const reason = error instanceof UserError ? undefined : describeFailure(error)
    if (reason === undefined) throw error
    throw new UserError(`${step.device} is not formatted, because the wipe cannot be recorded: ${reason}`)
  }
}

/** `note` updates a record that protects the disk already, so a full STATE does not keep the disk from being used. */
async function note(before: Wipes, record: Wipes, target: Target): Promise<void> {
  if (record === before) return
  await write(record, target).catch((error: unknown) =>
    target.log(`${WIPES_FILE} is not updated: ${describeFailure(error) ?? error}`),
  )
}

async function write(record: Wipes, target: Target, between?: () => Promise<void>): Promise<void> {
  await makeParents(WIPES_FILE, target)
  await replaceFile(locate(target, WIPES_FILE), async file => {
    await file.writeFile(`${JSON.stringify(record)}\n`)
    await file.sync()
    await between?.()
  })
}

/** `erase` removes all signatures. wipefs refuses a device that is in use. */
async function erase(step: FilesystemStep, node: string, target: Target): Promise<void> {
  const ran = await target.run('wipefs', ['--all', node])
  if (ran.status !== 0) throw new UserError(`${step.device} cannot be wiped: ${complaint(ran)}`)
}

async function make(step: FilesystemStep, node: string, target: Target): Promise<void> {
  // Without its label, a device that is named by it would not be found again.
  const label = step.label ?? BY_LABEL.exec(step.device)?.[1]
  const words = command(step, label, node)
  if (words === undefined) return
  const ran = await target.run(...words)
  if (ran.status !== 0) throw new UserError(`${step.device}: cannot create ${step.format}: ${complaint(ran)}`)
}

/** `probe` reads what a device holds, or the part of it that `range` gives in options of blkid. */
export async function probe(device: string, target: Target, range: readonly string[] = []): Promise<Held> {
  const ran = await target.run('blkid', ['--probe', '--output', 'export', ...range, device])
  const isSilent = ran.status === NOTHING_FOUND && ran.stderr === ''
  if (ran.status !== 0 && !isSilent) throw new UserError(`${device}: ${complaint(ran)}`)
  const values = new Map(ran.stdout.split('\n').map(line => line.split(/=(.*)/s, 2) as [string, string]))
  const [type, label, uuid] = ['TYPE', 'LABEL', 'UUID'].map(name => values.get(name))
  // A partition table also counts as data that would be lost.
  const held = type ?? (values.has('PTTYPE') ? 'partitions' : undefined)
  if (isSilent || held === undefined) {
    await needReadable(device, target)
    return {}
  }
  return { type: held, label: label && unescaped(label), uuid }
}

/** `unescaped` decodes a value of blkid: a backslash quotes, `M-` sets the high bit, and `^` then marks a control code. */
function unescaped(value: string): string {
  const bytes = [...value.matchAll(/(M-(\^(?=[?-_]))?)?\\?(.)/gs)].map(
    ([, high, control, letter]) => (letter!.charCodeAt(0) ^ (control ? 0x40 : 0)) | (high ? 0x80 : 0),
  )
  const text = Buffer.from(bytes).toString('utf8')
  // blkid does not quote a literal `M-`, as in VM-DATA.
  return text.includes('\ufffd') ? value.replaceAll(/\\(.)/gs, '$1') : text
}

function command(
  step: FilesystemStep,
  label: string | undefined,
  node: string,
): [string, string[]] | undefined {
  const { format, uuid, options } = step
  const named = (flag: string, value: string | undefined) => (value === undefined ? [] : [flag, value])
  switch (format) {
    case 'ext4':
      return ['mkfs.ext4', ['-F', ...named('-L', label), ...named('-U', uuid), ...options, node]]
    case 'xfs':
      return [
        'mkfs.xfs',
        ['-f', ...named('-L', label), ...named('-m', uuid && `uuid=${uuid}`), ...options, node],
      ]
    case 'btrfs': {
      // The options may name further devices, which only a wipe may overwrite.
      const force = step.wipe ? ['--force'] : []
      return ['mkfs.btrfs', [...force, ...named('-L', label), ...named('-U', uuid), ...options, node]]
    }
    case 'none':
      return undefined
    case 'vfat':
      return ['mkfs.vfat', [...named('-n', label), ...named('-i', uuid?.replace('-', '')), ...options, node]]
    case 'swap':
      return ['mkswap', ['-f', ...named('-L', label), ...named('-U', uuid), ...options, node]]
  }
}
