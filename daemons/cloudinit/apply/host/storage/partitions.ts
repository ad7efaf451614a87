import { UserError } from '#lib/errors.ts'
import { BOOT_DISK, isRootEntry, partitionNames, partitionNode } from '../../../plan/devices.ts'
import type { PartitionEntry, PartitionsStep } from '../../../plan/plan.ts'
import { type DiskFacts, judgeTable, type TableChange } from '../../storage/partitions.ts'
import {
  describePartition,
  emptyTable,
  type Partition,
  parseMbr,
  parseTable,
  partitionLine,
} from '../../storage/table.ts'
import { describeHeld, type Held } from '../../wipes.ts'
import { probe } from '../filesystems.ts'
import { needDataDevice, systemRole } from '../system-disk.ts'
import { type Block, type Decision, type Devices, needIdle } from './devices.ts'
import type { Marks } from './marks.ts'
import { must, needTool } from './tools.ts'

interface Work extends TableChange {
  step: PartitionsStep
  disk: Block
}

/** The kernel cannot reread the table of a disk that is in use, so partx tells it of each partition. */
const SFDISK = ['--quiet', '--lock', '--no-reread', '--no-tell-kernel', '--wipe', 'never']

/**
 * `examinePartitions` reads a disk and has it judged. It changes nothing.
 *
 * @param reused names the devices whose file systems the configuration keeps
 * @throws UserError
 */
export async function examinePartitions(
  step: PartitionsStep,
  devices: Devices,
  marks: Marks,
  reused: readonly string[] = [],
): Promise<Decision> {
  const { target } = devices
  await needTool('sfdisk', target)
  const device = await devices.find(step.device)
  const { block: disk, held = {} } = device
  if (disk === undefined || disk.type === 'part') throw new UserError(`${step.device} is not a whole disk`)
  const isBootDisk = (await systemRole(disk.kname, target)) === 'the boot disk'
  if (!isBootDisk) await needDataDevice(step.device, disk.kname, target)
  const isEmptied = !step.partitions.some(one => one.present)
  if (!isEmptied) devices.claim(step.device, device, step.origin)
  const namesOf = ({ serial, ptuuid }: Block) => [step.device, serial, ptuuid]
  const spared = marks.whySpared('table', namesOf(disk))
  const verdict = judgeTable(step, {
    ...(await readTable(disk, held, devices)),
    held,
    isBootDisk,
    spared,
    isSpared: one => marks.whySpared(wipeOf(one), namesOf(disk)) !== undefined,
    isReused: one =>
      [partitionNode(disk.kname, one.number), ...partitionNames(step.device, one)].some(name =>
        reused.includes(name),
      ),
  })
  if (verdict.action === 'refuse') throw verdict.error
  const work: Work = { ...verdict, step, disk }
  const isChanged = work.action !== 'keep'
  if (isReplaced(work) || (isChanged && disk.ro)) needIdle(step.device, disk)
  for (const one of work.deleted) needIdle(`${describePartition(one)} of ${step.device}`, blockOf(disk, one))
  await promise(work, devices)
  return {
    effect:
      (await effectsOf(work, held, devices)).join('; ') || `kept${step.wipe && spared ? `: ${spared}` : ''}`,
    write: isChanged ? () => write(work, devices) : undefined,
    record: async () => {
      if (isBootDisk && step.device !== BOOT_DISK && step.partitions.some(isRootEntry))
        target.warn?.(`the root partition of ${step.device} is ignored: STATE grows by itself`)
      const names = namesOf(isChanged ? await devices.block(disk.kname) : disk)
      if (step.wipe) await marks.add('table', names)
      for (const one of step.partitions) if (one.wipe) await marks.add(wipeOf(one), names)
    },
  }
}

async function readTable(
  disk: Block,
  held: Held,
  { target }: Devices,
): Promise<Pick<DiskFacts, 'scheme' | 'table'>> {
  const geometry = { bytes: disk.size, sectorBytes: disk['log-sec'] }
  if (held.type === 'partitions') {
    const { stdout } = await must(target, `${disk.kname} cannot be read`, 'sfdisk', ['--json', disk.kname])
    if (/"label": *"gpt"/.test(stdout)) return { scheme: 'gpt', table: parseTable(stdout, geometry) }
    if (/"label": *"dos"/.test(stdout)) return { scheme: 'mbr', table: parseMbr(stdout, geometry) }
  }
  return { scheme: 'none', table: emptyTable(geometry) }
}

/** `promise` tells the later steps which partitions they will find, and what these hold. */
async function promise(work: Work, devices: Devices): Promise<void> {
  const { step, disk } = work
  const nodeOf = ({ number }: Partition) => partitionNode(disk.kname, number)
  devices.promise(
    isReplaced(work) ? (disk.children ?? []).map(one => one.kname) : work.deleted.map(nodeOf),
    'deleted',
  )
  if (work.action === 'erase') devices.promise([disk.kname], { node: disk.kname, held: {}, bytes: disk.size })
  for (const one of work.givenUp) devices.givenUp.add(nodeOf(one))
  for (const one of work.written) {
    const held = isBlank(one, work) ? {} : await heldBy(one, disk, devices)
    devices.promise([nodeOf(one), ...partitionNames(step.device, one)], {
      node: nodeOf(one),
      held,
      bytes: one.size,
    })
  }
}

async function effectsOf(work: Work, held: Held, devices: Devices): Promise<string[]> {
  const effects =
    work.action === 'erase' && work.lost.length === 0 ? [`DESTROYS the ${describeHeld(held)} on it`] : []
  for (const one of work.lost) {
    const inside = await heldBy(one, work.disk, devices)
    effects.push(
      `DESTROYS ${describePartition(one)}${inside.type === undefined ? '' : ` with ${describeHeld(inside)}`}`,
    )
  }
  return [...effects, ...work.written.map(one => `makes ${describePartition(one)}`)]
}

/** Each sfdisk writes a whole table, so the run after a power cut finds the partitions so far, and makes the others. */
async function write(work: Work, devices: Devices): Promise<void> {
  const { step, disk } = work
  const { target } = devices
  const sfdisk = (words: string[], input?: string) =>
    must(target, `${step.device} cannot be partitioned`, 'sfdisk', [...SFDISK, ...words], input)
  const deleted = work.action === 'erase' ? [] : work.deleted
  if (work.action === 'erase') await devices.erase(disk)
  for (const one of deleted) {
    const block = blockOf(disk, one)
    if (block !== undefined) await (work.lost.includes(one) ? devices.erase(block) : devices.release(block))
  }
  if (work.action === 'edit' && deleted.length > 0)
    await sfdisk(['--delete', disk.kname, ...deleted.map(({ number }) => `${number}`)])
  // The partitions that keep their data go from the MBR to the GPT in one write.
  const carried = isReplaced(work)
    ? work.written.filter(one => deleted.some(old => old.start === one.start) && !isBlank(one, work))
    : []
  if (isReplaced(work) && work.written.length > 0) {
    const lines = carried.map(one => partitionLine(one, disk['log-sec']))
    await sfdisk(['--wipe-partitions', 'never', disk.kname], `label: gpt\n${lines.join('')}`)
  }
  for (const one of work.written.filter(one => !carried.includes(one))) {
    const wiping = ['--wipe-partitions', isBlank(one, work) ? 'always' : 'never']
    await sfdisk([...wiping, '-N', `${one.number}`, disk.kname], partitionLine(one, disk['log-sec']))
  }
  // udev makes the kernel reread an idle disk meanwhile, so only the result counts.
  await devices.settle()
  const { children = [] } = await devices.block(disk.kname)
  for (const { kname, start } of children)
    if (
      !work.after.some(one => partitionNode(disk.kname, one.number) === kname && one.start === start! * 512)
    )
      await target.run('partx', ['--delete', kname])
  for (const { number } of work.written)
    await target.run('partx', ['--update', '--nr', `${number}`, disk.kname])
  await devices.settle()
  const seen = await devices.block(disk.kname)
  for (const one of work.written) {
    const block = blockOf(seen, one)
    if (block?.size !== one.size || block.start! * 512 !== one.start)
      throw new UserError(
        `the kernel has not taken ${describePartition(one)} of ${step.device}`,
        'restart the machine',
      )
  }
}

/** `isBlank` tells whether a partition lies over destroyed data, whose remains must not be taken for a file system. */
function isBlank(one: Partition, { action, lost }: Work): boolean {
  return action === 'erase' || lost.some(({ start, size }) => start <= one.start && one.start < start + size)
}

function isReplaced({ action }: Work): boolean {
  return action === 'create' || action === 'erase'
}

function heldBy({ start, size }: Partition, disk: Block, { target }: Devices): Promise<Held> {
  return probe(disk.kname, target, ['--offset', `${start}`, '--size', `${size}`])
}

function blockOf(disk: Block, { number }: Partition): Block | undefined {
  return disk.children?.find(({ kname }) => kname === partitionNode(disk.kname, number))
}

function wipeOf({ number, label, startMiB, sizeMiB, guid, typeGuid, present }: PartitionEntry): string {
  return `partition ${JSON.stringify([number, label, startMiB, sizeMiB, guid, typeGuid, present])}`
}
