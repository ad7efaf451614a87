import type { View } from '../cloudconfig/view.ts'
import type {
  Content,
  LuksStep,
  Origin,
  PartitionEntry,
  PartitionsStep,
  RaidStep,
  VolumeStep,
} from '../plan/plan.ts'
import { type Finding, findingOf } from '../plan/report.ts'
import { shown } from '../source/shown.ts'

/** A GPT has room for this many partitions. The same bound serves for disks, arrays, their members, and volumes. */
const ENTRIES_MAX = 128
/** Up to 4 PiB, a count of bytes is exact. */
const MIB_MAX = 2 ** 32
const GUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i
const LEVEL_NAMES: Readonly<Record<string, string>> = { stripe: '0', mirror: '1' }
/** The fewest active devices of each level. */
const LEVELS = new Map(Object.entries({ raid0: 1, raid1: 1, raid4: 2, raid5: 2, raid6: 4, raid10: 2 }))
/** An array's name has 32 bytes, of which `any:` takes four. */
const NAME_MAX = { raid: 28, luks: 100 }
const PARTITION_LABEL_MAX = 36
const LUKS_LABEL_BYTES_MAX = 47

/** `volumeSteps` compiles and checks `storage.disks`, `storage.raid` and `storage.luks`. */
export function volumeSteps(
  storage: View,
  findings: Finding[],
  content: (resource: View) => Content | undefined,
): VolumeStep[] {
  const compiler = new VolumeCompiler(findings)
  const steps = [
    ...compiler.entries(storage, 'disks').map(disk => compiler.disk(disk)),
    ...compiler.entries(storage, 'raid').map(raid => compiler.raid(raid)),
    ...compiler.entries(storage, 'luks').map(luks => compiler.luks(luks, content(luks.map('key_file')))),
  ]
  for (const one of storage.maps('filesystems')) compiler.unused(one.text('device'), one.at('device'))
  return steps
}

class VolumeCompiler {
  readonly #findings: Finding[]
  /** The devices that an entry fills. */
  readonly #used = new Map<string | undefined, Origin>()

  constructor(findings: Finding[]) {
    this.#findings = findings
  }

  entries(holder: View, key: string): View[] {
    const entries = holder.maps(key)
    if (entries.length <= ENTRIES_MAX) return entries
    this.#error(`${key} has more than ${ENTRIES_MAX} entries`, holder.at(key))
    return []
  }

  unused(device: string | undefined, origin: Origin): void {
    const other = this.#used.get(device)
    if (other !== undefined) this.#error(`${shown(device!)} is already used by ${other.path}`, origin)
  }

  disk(disk: View): PartitionsStep {
    const partitions: PartitionEntry[] = []
    for (const view of this.entries(disk, 'partitions')) {
      const entry = this.#partition(view)
      const clash = partitions.map(other => clashOf(entry, other)).find(why => why !== undefined)
      if (clash !== undefined) this.#error(clash, view.origin)
      partitions.push(entry)
    }
    const device = this.#device(disk.text('device'), disk.at('device'))
    if (partitions.some(one => one.present)) this.#used.set(device, disk.origin)
    return {
      kind: 'partitions',
      device,
      wipe: disk.flag('wipe_table') === true,
      partitions,
      origin: disk.origin,
    }
  }

  raid(raid: View): RaidStep {
    const written = raid.text('level') ?? ''
    const level = `raid${LEVEL_NAMES[written] ?? written.replace(/^raid/, '')}`
    const members = raid.texts('devices')
    const spares = this.#integer(raid, 'spares', ENTRIES_MAX) ?? 0
    const fewest = LEVELS.get(level)
    if (fewest === undefined)
      this.#error(
        `not supported: level '${shown(written)}'; use one of ${[...LEVELS.keys()].join(', ')}`,
        raid.at('level'),
      )
    else if (level === 'raid0' && spares > 0) this.#error('raid0 cannot have spares', raid.at('spares'))
    else if (members.length - spares < fewest || members.length > ENTRIES_MAX)
      this.#error(`${level} needs ${fewest} to ${ENTRIES_MAX} devices beside its spares`, raid.at('devices'))
    const devices = members.slice(0, ENTRIES_MAX).map(({ text, origin }) => this.#fill(text, origin, raid))
    const name = this.#name(raid, 'raid')
    return {
      kind: 'raid',
      name,
      level,
      devices,
      spares,
      options: wordsOf(raid, 'options'),
      origin: raid.origin,
    }
  }

  luks(luks: View, key: Content | undefined): LuksStep {
    const clevis = luks.map('clevis')
    const label = luks.text('label')
    if ((clevis.integer('threshold') ?? 1) > 1)
      this.#error('threshold must be 1: the TPM is the only pin', clevis.at('threshold'))
    if (Buffer.byteLength(label ?? '') > LUKS_LABEL_BYTES_MAX)
      this.#error(`a label of LUKS has at most ${LUKS_LABEL_BYTES_MAX} characters`, luks.at('label'))
    if (key?.kind === 'inline' && key.bytes.length === 0) this.#error('the key is empty', luks.at('key_file'))
    return {
      kind: 'luks',
      name: this.#name(luks, 'luks'),
      device: this.#fill(luks.text('device'), luks.at('device'), luks),
      key,
      tpm: clevis.flag('tpm2') === true,
      label,
      uuid: this.#guid(luks, 'uuid'),
      wipe: luks.flag('wipe_volume') === true,
      discard: luks.flag('discard') === true,
      options: wordsOf(luks, 'options'),
      openOptions: wordsOf(luks, 'open_options'),
      origin: luks.origin,
    }
  }

  #partition(view: View): PartitionEntry {
    const number = this.#integer(view, 'number', ENTRIES_MAX) ?? 0
    const fields = {
      label: view.text('label'),
      startMiB: this.#integer(view, 'start_mib', MIB_MAX),
      sizeMiB: this.#integer(view, 'size_mib', MIB_MAX),
      guid: this.#guid(view, 'guid'),
      typeGuid: this.#guid(view, 'type_guid'),
    }
    const { label = '' } = fields
    const present = view.flag('should_exist') !== false
    if (label.length > PARTITION_LABEL_MAX || /[\0-\x1f:"\\/]/.test(label))
      this.#error(
        `a partition's label has at most ${PARTITION_LABEL_MAX} characters, and none of :"\\/`,
        view.at('label'),
      )
    if (!present && (number === 0 || Object.values(fields).some(value => value !== undefined)))
      this.#error('a partition that should not exist is named by its number alone', view.origin)
    else if (number === 0 && label === '') this.#error('a partition needs a number or a label', view.origin)
    const [resize, wipe] = [view.flag('resize') === true, view.flag('wipe_partition_entry') === true]
    return { number, ...fields, present, resize, wipe }
  }

  #fill(name: string | undefined, origin: Origin, user: View): string {
    const device = this.#device(name, origin)
    this.unused(name, origin)
    this.#used.set(device, user.origin)
    return device
  }

  #device(name: string | undefined, origin: Origin): string {
    if (name === undefined) this.#error(`${origin.path} needs a device`, origin)
    else if (!/^\/[^\0-\x1f]+$/.test(name))
      this.#error(`device '${shown(name)}' must be a path that begins with /`, origin)
    return name ?? ''
  }

  #name(view: View, kind: keyof typeof NAME_MAX): string {
    const name = view.text('name') ?? ''
    if (!/^\w[\w.-]*$/.test(name) || name.length > NAME_MAX[kind])
      this.#error(`name must have 1 to ${NAME_MAX[kind]} letters, digits and _.-`, view.at('name'))
    return name
  }

  #guid(view: View, key: string): string | undefined {
    const text = view.text(key)
    if (text !== undefined && !GUID.test(text)) this.#error(`'${shown(text)}' is not a UUID`, view.at(key))
    return text?.toLowerCase()
  }

  #integer(view: View, key: string, max: number): number | undefined {
    const value = view.integer(key)
    if (view.has(key) && !(value! >= 0 && value! <= max))
      this.#error(`${view.at(key).path} must be 0 to ${max}`, view.at(key))
    return value
  }

  #error(message: string, origin: Origin): void {
    this.#findings.push(findingOf('error', message, origin))
  }
}

function clashOf(a: PartitionEntry, b: PartitionEntry): string | undefined {
  for (const key of ['number', 'label', 'guid'] as const)
    if (a[key] && a[key] === b[key]) return `two partitions have the ${key} ${shown(String(a[key]))}`
  const end = ({ startMiB, sizeMiB }: PartitionEntry) => startMiB! + (sizeMiB || 1)
  if (a.startMiB && b.startMiB && a.startMiB < end(b) && b.startMiB < end(a))
    return `the partition overlaps the one at ${b.startMiB} MiB`
  return undefined
}

function wordsOf(view: View, key: string): string[] {
  return view.texts(key).map(({ text }) => text)
}
