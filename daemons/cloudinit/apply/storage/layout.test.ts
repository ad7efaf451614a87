import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { seededBelow } from '#lib/seeded.ts'
import { SYSTEM_LABELS } from '../../plan/devices.ts'
import type { PartitionEntry } from '../../plan/plan.ts'
import { layOut } from './layout.ts'
import { emptyTable, MIB, type Partition, parseTable, partitionLine } from './table.ts'

const part = (number: number, label: string, start: number, size: number) => ({
  number,
  label,
  start: start * MIB,
  size: size * MIB,
})
const shown = (list: Partition[]) =>
  list.map(one => `${one.number}:${one.label}@${one.start / MIB}+${one.size / MIB}`).join(' ')

function lay(
  old: Partition[],
  entries: Partial<PartitionEntry>[],
  { wipe = false, isBootDisk = false, mib = 1000 } = {},
) {
  const table = { ...emptyTable({ bytes: mib * MIB, sectorBytes: 512 }), partitions: old }
  const partitions = entries.map(one => ({ number: 0, present: true, resize: false, wipe: false, ...one }))
  return layOut(table, { device: '/dev/vdb', partitions, wipe, isBootDisk })
}

t.test('the rules of the manual', async t => {
  const old = [part(1, 'a', 1, 100), part(3, 'c', 800, 100)]
  const C = '3:c@800+100'
  const cases: [Partial<PartitionEntry>, string, string][] = [
    [{ label: 'b' }, `1:a@1+100 2:b@101+699 ${C}`, ''],
    [{ number: 9, startMiB: 950 }, `1:a@1+100 ${C} 9:@950+49`, ''],
    [{ label: 'a', sizeMiB: 0, startMiB: 0, wipe: true }, `1:a@1+100 ${C}`, ''],
    [{ label: 'a', resize: true }, `1:a@1+100 ${C}`, ''],
    [{ label: 'a', sizeMiB: 0, resize: true }, `1:a@1+799 ${C}`, ''],
    [{ number: 1, label: 'x', sizeMiB: 100, wipe: true }, `1:x@1+100 ${C}`, ''],
    [{ number: 1, sizeMiB: 50, wipe: true }, `1:@1+50 ${C}`, '1:a@1+100'],
    [{ number: 3, present: false, wipe: true }, '1:a@1+100', C],
  ]
  for (const [entry, after, lost] of cases) {
    const layout = lay(old, [entry])
    t.strictSame([shown(layout.after), shown(layout.lost)], [after, lost], JSON.stringify(entry))
  }
  t.throws(() => lay(old, [{ label: 'a', sizeMiB: 200 }]), /resize is not set/)
  t.throws(() => lay(old, [{ label: 'a', sizeMiB: 50, resize: true }]), /cannot shrink/)
  t.throws(() => lay(old, [{ label: 'a', sizeMiB: 900, resize: true }]), /799 MiB are free/)
  t.throws(
    () => lay(old, [{ number: 3, present: false }]),
    /partition 3 \(c, 100 MiB\) of \/dev\/vdb should not exist/,
  )
  t.throws(() => lay(old, [{ label: 'b', startMiB: 50 }]), /0 MiB are free/)
})

t.test('the boot disk is filled from its end, and leaves STATE room', async t => {
  const old = SYSTEM_LABELS.map((label, index) => part(index + 1, label, 1 + index * 100, 100))
  const own = (entries: Partial<PartitionEntry>[]) =>
    shown(lay(old, entries, { isBootDisk: true, mib: 20_001 }).after.slice(6))
  t.equal(own([{ label: 'rest' }, { label: 'swap', sizeMiB: 1000 }]), '7:rest@8693+10307 8:swap@19000+1000')
  t.equal(
    own([{ label: 'root', number: 4, sizeMiB: 2000, resize: true }, { label: 'rest' }]),
    '7:rest@2501+17499',
  )
  t.throws(() => own([{ label: 'large', sizeMiB: 19_500 }]), /does not fit/)
})

t.test(
  'a wiped table keeps the data of a partition that another program ended at the last sector',
  async t => {
    const printed = {
      node: '/dev/nvme0n1p1',
      start: 256,
      size: 255_739,
      type: 'AB',
      uuid: 'CD',
      name: 'dätä',
    }
    const json = JSON.stringify({ partitiontable: { firstlba: 6, partitions: [printed] } })
    const { partitions } = parseTable(json, { bytes: 1000 * MIB, sectorBytes: 4096 })
    t.equal(lay(partitions, [{ label: 'dätä' }], { wipe: true }).after[0], partitions[0])
    const { after, lost } = lay(partitions, [{ label: 'ä,', typeGuid: 'ef' }], { wipe: true })
    t.strictSame(lost, [])
    t.equal(partitionLine(after[0]!, 4096), '1: start=256, size=255739, type=ef, name="\\xc3\\xa4\\x2c"\n')
  },
)

t.test('random entries: no overlap, no loss without a wipe, and nothing to do the second time', async t => {
  const below = seededBelow(41)
  const maybe = <T>(value: T) => (below(2) === 0 ? value : undefined)
  const faults: string[] = []
  let old: Partition[] = []
  let laid = 0
  for (let round = 0; round < 5000; round++) {
    const entries = [1, 2, 3, 4]
      .filter(() => maybe(true))
      .map(number => ({
        number: maybe(number) ?? 0,
        label: `${'ab'[below(2)]}${number}`,
        startMiB: maybe(maybe(below(10) * 100)),
        sizeMiB: maybe(below(4) * 100) ?? maybe(50),
        resize: below(3) === 0,
        wipe: below(4) === 0,
      }))
    const wipe = below(5) === 0
    const fault = (what: string) => faults.push(`${what}: ${shown(old)} ${wipe} ${JSON.stringify(entries)}`)
    let layout: ReturnType<typeof lay>
    try {
      layout = lay(old, entries, { wipe })
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      continue
    }
    const { after, lost } = layout
    if (after.some((one, at) => one.size < MIB || one.start + one.size > (after[at + 1]?.start ?? 999 * MIB)))
      fault('overlap')
    if (new Set(after.map(one => one.number)).size < after.length) fault('numbers')
    if (
      !wipe &&
      lost.some(
        one =>
          !entries.some(entry => entry.wipe && (entry.number === one.number || entry.label === one.label)),
      )
    )
      fault('loss')
    if (lay(after, entries).after.some((one, at) => one !== after[at])) fault('again')
    old = after
    laid++
  }
  t.strictSame(faults.slice(0, 3), [])
  t.ok(laid > 1000, `${laid} were laid out`)
})
