import t from 'tap'
import type { LuksStep, RaidStep } from '../../plan/plan.ts'
import { formatWords, isFormatted, LUKS, withVolume } from './luks.ts'
import { createWords, judgeArray, type Member, RAID_MEMBER } from './raid.ts'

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
  t.equal(isFormatted(luks, { type: LUKS }, undefined), true)
  t.equal(isFormatted(luks, { type: LUKS, label: 'x' }, 'spared'), false)
  t.throws(() => isFormatted(luks, { type: 'ext4' }, 'spared'), /holds ext4, and spared/)
  t.throws(
    () => isFormatted({ ...luks, uuid: '1' }, { type: LUKS, uuid: '2' }, 'spared'),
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
