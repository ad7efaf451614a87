import type { Value } from '../cloudconfig/document.ts'
import { type Finding, findingOf } from '../plan/report.ts'
import { type Part, textAt, withKeys, withoutKeys } from './values.ts'

/** Version 2 counts sectors of 512 bytes, and a Container Linux Config has units, which are all powers of two. */
const MIB_PER_UNIT: Readonly<Record<string, number>> = {
  '': 2 ** -11,
  K: 2 ** -10,
  M: 1,
  G: 2 ** 10,
  T: 2 ** 20,
}
/** A Container Linux Config has names for these types. */
const TYPES = new Map([
  ['linux_filesystem_data', '0fc63daf-8483-4772-8e79-3d69d8477de4'],
  ['raid_partition', 'a19d880f-05fc-4d3b-a006-743f0f84911e'],
  ['swap_partition', '0657fd6d-a4ab-43c4-84e5-0933c84b4f4f'],
])

/** `translateDisk` gives the partitions of a disk of version 2 their start and size in MiB. */
export function translateDisk(disk: Part, findings: Finding[]): Value {
  const inMiB = (partition: Part, key: string): Value | undefined => {
    const text = partition.text(key)
    if (text === undefined || partition.has(`${key}_mib`)) return undefined
    const [, number, unit = ''] = /^(\d+(?:\.\d+)?) ?(?:([KMGT])i?B)?$/.exec(text) ?? []
    const mib = Number(number) * MIB_PER_UNIT[unit]!
    const origin = partition.at(key)
    if (Number.isSafeInteger(mib)) return { kind: 'text', text: String(mib), quoted: false, origin }
    findings.push(
      findingOf('error', `${key} must be a whole number of MiB, which have 2048 sectors each`, origin),
    )
    return undefined
  }
  const partitions = disk.each('partitions', one => {
    const type = TYPES.get(one.text('type_guid') ?? '')
    return withKeys(withoutKeys(one.whole, ['start', 'size']), {
      start_mib: inMiB(one, 'start'),
      size_mib: inMiB(one, 'size'),
      type_guid: type === undefined ? undefined : textAt(type, one.at('type_guid')),
    })
  })
  return withKeys(disk.whole, { partitions })
}
