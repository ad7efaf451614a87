import { declaredPartitions, partitionNames } from '../plan/devices.ts'
import type { Content, EncryptedStateStep, FilesystemStep, PartitionEntry, VolumeStep } from '../plan/plan.ts'

export type Json = Record<string, unknown>
export type StorageStep = VolumeStep | FilesystemStep | EncryptedStateStep

/** Butane writes `boot_device.luks.tpm2` as this volume. */
const ROOT_VOLUME = { name: 'root', device: '/dev/disk/by-partlabel/root', clevis: { tpm2: true } }

/** `emitStorage` returns the lists of Ignition's `storage` that are about devices. */
export function emitStorage(steps: readonly StorageStep[], resource: (content: Content) => Json): Json {
  const list = (...kinds: StorageStep['kind'][]) =>
    ifAny(steps.filter(({ kind }) => kinds.includes(kind)).map(step => compact(entryOf(step, resource))))
  return {
    disks: list('partitions'),
    raid: list('raid'),
    luks: list('encrypted-state', 'luks'),
    filesystems: ifAny([...(list('filesystem') ?? []), ...steps.flatMap(varOf)]),
  }
}

/** `varOf` marks the partition for /var as such, so that the converted file lays out the disk in the same way. */
function varOf(step: StorageStep): Json[] {
  if (step.kind !== 'partitions' || step.forVar === undefined) return []
  const { entry, format } = step.forVar
  return [{ device: partitionNames(step.device, entry)[0], format, path: '/var' }]
}

/** `compact` leaves out the fields that are undefined. */
export function compact(fields: Json): Json {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))
}

/** `ifAny` returns undefined for an empty list. */
export function ifAny<T>(list: readonly T[] = []): readonly T[] | undefined {
  return list.length > 0 ? list : undefined
}

function entryOf(step: StorageStep, resource: (content: Content) => Json): Json {
  if (step.kind === 'encrypted-state') return ROOT_VOLUME
  if (step.kind === 'raid') {
    const { name, level, devices, spares } = step
    return { name, level, devices, spares: spares || undefined, options: ifAny(step.options) }
  }
  const { device } = step
  const wipe = step.wipe || undefined
  if (step.kind === 'partitions')
    return { device, wipeTable: wipe, partitions: ifAny(declaredPartitions(step).map(partitionOf)) }
  const { label, uuid } = step
  const options = ifAny(step.options)
  if (step.kind === 'filesystem') {
    const { format, path } = step
    return {
      device,
      format,
      label,
      uuid,
      wipeFilesystem: wipe,
      options,
      path,
      mountOptions: ifAny(step.mountOptions),
    }
  }
  return {
    name: step.name,
    device,
    label,
    uuid,
    keyFile: step.key && resource(step.key),
    clevis: step.tpm ? { tpm2: true } : undefined,
    wipeVolume: wipe,
    discard: step.discard || undefined,
    options,
    openOptions: ifAny(step.openOptions),
  }
}

function partitionOf({ number, present, resize, wipe, ...rest }: PartitionEntry): Json {
  return compact({
    number: number || undefined,
    ...rest,
    shouldExist: present ? undefined : false,
    resize: resize || undefined,
    wipePartitionEntry: wipe || undefined,
  })
}
