import t from 'tap'
import type { LuksStep, RaidStep } from '../../plan/plan.ts'
import { formatWords, isFormatted, LUKS, needsFormat, withVolume } from './luks.ts'
import { type DiskFacts, judgeTable } from './partitions.ts'
import { createWords, judgeArray, type Member, RAID_MEMBER } from './raid.ts'
import { emptyTable, MIB } from './table.ts'

const common = { name: 'data', options: [], origin: { path: '', line: 0, column: 0 } }
const raid: RaidStep = { ...common, kind: 'raid', level: 'raid1', devices: ['a', 'b'], spares: 0 }
const luks: LuksStep = {
  ...common,
  kind: 'luks',
  device: '/dev/vdb',
  tpm: false,
  wipe: false,
  discard: false,
  openOptions: [],
}

t.test('an array overwrites only what is blank or wiped', async t => {
  const own = {
    held: { type: RAID_MEMBER, label: 'any:data', uuid: '1' },
    shape: { level: 'raid1', active: 2 },
  }
  const judge = (...members: Partial<Member>[]) => {
    const verdict = judgeArray(
      raid,
      members.map((one, at) => ({ name: 'ab'[at]!, held: {}, isGivenUp: false, ...one })),
    )
    return [verdict.own, verdict.fresh].map(list => list.map(({ name }) => name).join('')).join('/')
  }
  t.equal(judge({}, {}), '/ab')
  t.equal(judge(own, { ...own, isGivenUp: true }), 'ab/')
  t.equal(judge({}, own), 'b/a')
  t.equal(judge(own, { held: undefined }), 'a/')
  t.equal(judge({}, { held: { type: 'xfs' }, isGivenUp: true }), '/ab')
  t.throws(() => judge(own, { held: { type: 'xfs' } }), /b holds xfs/)
  t.throws(() => judge({}, { ...own, held: { ...own.held, label: 'any:other' } }), /labelled any:other/)
  t.throws(() => judge(own, { ...own, held: { ...own.held, uuid: '2' } }), /two arrays/)
  t.throws(() => judge({ ...own, shape: { level: 'raid0', active: 2 } }, {}), /is a raid0 of 2 devices/)
  t.match(
    createWords({ ...raid, spares: 1 }, ['a', 'b', 'c']).join(' '),
    /--raid-devices 2 --spare-devices 1 a b c$/,
  )
})

t.test('a volume is made on a blank device, or by a wipe', async t => {
  t.equal(isFormatted(luks, {}, 'spared'), true)
  t.equal(needsFormat(luks, { type: LUKS }, undefined), true)
  t.equal(needsFormat(luks, { type: LUKS, label: 'x' }, 'spared'), false)
  t.throws(() => needsFormat(luks, { type: 'ext4' }, 'spared'), /holds ext4, and spared/)
  t.throws(
    () => needsFormat({ ...luks, uuid: '1' }, { type: LUKS, uuid: '2' }, 'spared'),
    /holds crypto_LUKS/,
  )
  const key = { kind: 'inline', bytes: Buffer.from('a password') } as const
  const isCheap = (step: LuksStep) => formatWords(step, 'key', 'node').includes('pbkdf2')
  t.strictSame(
    [luks, { ...luks, key }].map(isCheap),
    [true, false],
    "a person's key may be weak, and gets Argon2",
  )
})

t.test('crypttab keeps the lines of others', async t => {
  const text = withVolume('# Mine.\ndata UUID=0 -\nformer UUID=1 -\nother UUID=2 -', luks, '1')
  t.equal(text, '# Mine.\nother UUID=2 -\ndata UUID=1 /etc/luks/data luks,headless,nofail\n')
  t.equal(withVolume(`${text}last UUID=3 -\n`, luks, '1'), `${text}last UUID=3 -\n`)
})

t.test('what happens to a table', async t => {
  /** Partitions are written as LABEL:START+SIZE, in MiB of a disk of 100, and entries as LABEL+SIZE. */
  const judge = (holds: string, wanted: string, more: Partial<DiskFacts> = {}) => {
    const [type, ...old] = holds.split(' ')
    const partitions = old.map((text, index) => {
      const [label, start, size] = text.split(/[:+]/)
      return { number: index + 1, label, start: +start * MIB, size: +size * MIB }
    })
    const entries = [...wanted.matchAll(/(\w+)\+(\d+)/g)].map(([, label, size]) => ({
      number: 0,
      label,
      sizeMiB: +size,
      present: true,
      resize: false,
      wipe: false,
    }))
    const index = entries.findIndex(({ label }) => label === 'var')
    const forVar =
      index < 0 ? undefined : { index, entry: entries.splice(index, 1)[0], format: 'ext4' as const }
    const verdict = judgeTable(
      {
        kind: 'partitions',
        origin: luks.origin,
        device: 'd',
        wipe: wanted.startsWith('wipe'),
        partitions: entries,
        forVar,
      },
      {
        held: type === 'blank' ? {} : { type },
        scheme: type === 'gpt' || type === 'mbr' ? type : 'none',
        table: { ...emptyTable({ bytes: 100 * MIB, sectorBytes: 512 }), partitions },
        isBootDisk: false,
        spared: undefined,
        isSpared: () => false,
        isReused: () => true,
        ...more,
      },
    )
    if (verdict.action === 'refuse') return 'refuse'
    const written = verdict.written.map(({ label, start, size }) => `${label}:${start / MIB}+${size / MIB}`)
    return [verdict.action, ...written, ...verdict.lost.map(({ number }) => `loses ${number}`)].join(' ')
  }
  const spent = { spared: 'it was already wiped once' }
  const both = 'wipe var+20 a+0'
  const cases: [string, string, string, Partial<DiskFacts>?][] = [
    ['blank', 'a+0', 'create a:1+98'],
    ['blank', 'wipe', 'keep'],
    ['ext4', '', 'keep'],
    ['ext4', 'a+0', 'refuse'],
    ['ext4', 'wipe a+0', 'erase a:1+98'],
    ['ext4', 'wipe a+0', 'refuse', spent],
    ['gpt b:1+50', 'a+9', 'edit a:51+9'],
    ['gpt b:1+50', 'wipe a+9', 'edit a:1+9 loses 1'],
    ['gpt b:1+50', 'wipe a+9', 'edit a:51+9', spent],
    ['gpt b:1+50', 'wipe', 'erase loses 1'],
    ['gpt b:1+50', 'wipe', 'refuse', { isBootDisk: true }],
    ['mbr :1+50', 'a+0', 'refuse'],
    ['mbr :1+50', 'wipe', 'keep', spent],
    ['mbr :1+50 :51+9', 'wipe a+0', 'create a:1+98 loses 2'],
    ['mbr :1+99', 'wipe a+0', 'refuse'],
    ['mbr :1+99', 'wipe a+0', 'create a:1+98 loses 1', { isReused: () => false }],
    ['mbr :1+99', 'wipe a+9', 'create a:1+9 loses 1'],
    ['blank', both, 'create var:1+20 a:21+78'],
    ['gpt var:1+20 a:21+78', both, 'keep'],
    ['gpt var:1+20 a:21+78', 'var+30 a+0', 'keep'],
    ['gpt var:1+20 a:21+78', 'wipe var+200 a+0', 'refuse'],
    ['gpt a:1+20 var:21+78', 'wipe a+20 var+0', 'keep'],
    ['mbr :1+20 :21+50', both, 'create var:1+20 a:21+78'],
    // An earlier release has laid these out without the partition for /var.
    ['gpt a:1+98', both, 'keep', spent],
    ['gpt a:1+98', both, 'keep'],
    ['gpt a:1+15', both, 'edit a:1+98'],
    ['gpt a:1+20 b:21+20', 'wipe var+20 a+20 b+20', 'keep'],
    ['gpt a:1+98', 'wipe var+200 a+0', 'keep'],
  ]
  for (const [holds, wanted, verdict, more] of cases)
    t.equal(judge(holds, wanted, more), verdict, `${holds}: ${wanted}`)
})
