import type { LuksStep, PartitionEntry, PartitionsStep, RaidStep, Step, VolumeStep } from './plan.ts'

export const BOOT_DISK = '/dev/disk/by-id/coreos-boot-disk'
/** The system's partitions in the order of their numbers. The initrd finds them by these labels. */
export const SYSTEM_LABELS: readonly string[] = ['BIOS', 'ESP', 'ROOT-A', 'ROOT-B', 'OEM', 'STATE']

/** `isVolume` selects the steps that make devices. */
export function isVolume(step: Step): step is VolumeStep {
  return step.kind === 'partitions' || step.kind === 'raid' || step.kind === 'luks'
}

/** `isRootEntry` tells whether an entry is about the root partition of another system. */
export function isRootEntry({ label }: PartitionEntry): boolean {
  return label === 'root' || label === 'ROOT'
}

/** `whyNotOnBootDisk` says which of the system's partitions a step would change; else undefined. */
export function whyNotOnBootDisk({ device, wipe, partitions }: PartitionsStep): string | undefined {
  if (wipe) return `${device} is the boot disk, and is never wiped; name another disk, or remove wipeTable`
  for (const { number, label } of partitions.filter(one => !isRootEntry(one))) {
    const taken = SYSTEM_LABELS[number - 1] ?? SYSTEM_LABELS.find(one => one === label)
    if (taken !== undefined)
      return `partition ${SYSTEM_LABELS.indexOf(taken) + 1} of the boot disk is ${taken}, and cannot be changed; use another label, and no number`
  }
  return undefined
}

/** `partitionNode` returns the name that the kernel or udev gives a partition of a disk of this name. */
export function partitionNode(disk: string, number: number): string {
  if (disk.startsWith('/dev/disk/')) return `${disk}-part${number}`
  return `${disk}${/\d$/.test(disk) ? 'p' : ''}${number}`
}

/** `partitionNames` returns the names by which later steps can refer to a partition. */
export function partitionNames(
  disk: string,
  { number, label, guid }: Pick<PartitionEntry, 'number' | 'label' | 'guid'>,
): string[] {
  const escaped = label?.replaceAll(
    /[^\w#+.=@\u0080-\uffff-]/g,
    one => `\\x${one.charCodeAt(0).toString(16)}`,
  )
  return [
    ...(number === 0 ? [] : [partitionNode(disk, number)]),
    ...(escaped ? [`/dev/disk/by-partlabel/${escaped}`] : []),
    ...(guid === undefined ? [] : [`/dev/disk/by-partuuid/${guid}`]),
  ]
}

/** `volumeNames` returns the names of an array or an open volume, the usual one first. */
export function volumeNames({ kind, name }: RaidStep | LuksStep): [string, string] {
  return kind === 'raid'
    ? [`/dev/md/${name}`, `/dev/disk/by-id/md-name-any:${name}`]
    : [`/dev/mapper/${name}`, `/dev/disk/by-id/dm-name-${name}`]
}

/** `declaredPartitions` returns the entries as the configuration lists them, with the one for /var. */
export function declaredPartitions({ partitions, forVar }: PartitionsStep): PartitionEntry[] {
  return forVar === undefined ? partitions : partitions.toSpliced(forVar.index, 0, forVar.entry)
}

/** `devicesBelow` returns a device's name, and those of the devices that its volume and array are made of. */
export function devicesBelow(name: string, steps: readonly Step[]): string[] {
  const names = new Set([name])
  for (const one of names)
    for (const step of steps)
      if ((step.kind === 'luks' || step.kind === 'raid') && volumeNames(step).includes(one))
        for (const below of step.kind === 'luks' ? [step.device] : step.devices) names.add(below)
  return [...names]
}
