import t from 'tap'
import { type History, inPairs, isRenewed, judge } from './compare.ts'
import { Copy } from './copy.ts'
import { type Api, type Entry, inBatches, shown } from './entry.ts'
import { HiddenNames } from './hidden.ts'
import { fateOf, Inspector, type Plan, scopeOf } from './plan.ts'
import { commandLine } from './report.ts'
import { Stamps } from './stamps.ts'
import { inWriteOrder } from './tokens.ts'

const TOKEN = `/t/${'a'.repeat(32)}/`
const life = (id: bigint | string, endMs = 60_000) => ({ life: { id, endMs } })
const value = (text: string) => ({ value: Buffer.from(text, 'latin1') })

function planOf(from: Api, to: Api): Plan {
  return { from, to, ...scopeOf(from, to, ''), fleet: '/f/', requestBytesMax: 1000 }
}

function entry(name: string, more: Partial<Entry> = {}): Entry {
  return { name, value: new Uint8Array(), stamp: 1, created: 1, ...more }
}

async function* stream(entries: Entry[]): AsyncGenerator<Entry> {
  yield* entries
}

t.test('a prefix is a path where v2 takes part', async t => {
  t.strictSame(scopeOf(3, 3, '/a'), { path: undefined, prefix: '/a' })
  t.strictSame(scopeOf(3, 2, '//a/'), { path: '/a', prefix: '/a/' })
  t.strictSame(scopeOf(2, 3, ''), { path: undefined, prefix: '/' })
  t.strictSame(scopeOf(3, 2, ''), { path: undefined, prefix: '' })
})

t.test("directories and fleet's keys with a TTL stay behind only between the APIs", async t => {
  const filled = { isFilled: true }
  const entries = [entry('/d/', filled), entry('/e/'), entry('/f/job/', filled), entry('/f/m/')]
  entries.push(entry('/f/m/o', life('x')), entry('/fx', life('x')))
  const fates = (from: Api, to: Api) => entries.map(one => fateOf(planOf(from, to), one)).join(' ')
  t.equal(fates(2, 3), 'implied copied copied implied fleet copied')
  t.equal(fates(3, 2), 'copied copied copied copied fleet copied')
  t.equal(fates(2, 2), 'copied copied copied copied copied copied')
})

t.test('each key that the destination cannot hold is named', async t => {
  const inspector = new Inspector(planOf(3, 2))
  const entries = [
    ...['/', '/a', '/a-b', '/a/b', '/a/c', '/b/../c', '/b//c'].map(name => entry(name)),
    ...[entry('/c/', value('x')), entry('/d/', life(1n)), entry('/d/x', life(1n)), entry('/d/y')],
    ...[entry('/v', value('\xff')), entry('/\xff'), entry('plain')],
  ]
  t.strictSame(
    entries.flatMap(one => inspector.objection(one) ?? []),
    [
      '"/" has an empty part, "." or ".." in its path',
      '"/a" is both a key and a directory',
      '"/b/../c" has an empty part, "." or ".." in its path',
      '"/b//c" has an empty part, "." or ".." in its path',
      '"/c/" ends in a slash and has a value',
      '"/d/y" would expire with "/d/", whose lease it does not have',
      '"/v" has a value that is not UTF-8',
      '"/\\xff" has a name that is not UTF-8',
      '"plain" has no leading slash',
    ],
  )
  const large = entry('/l', value('x'.repeat(999)))
  t.equal(new Inspector(planOf(2, 3)).objection(large), '"/l" is larger than --max-request-bytes')
})

t.test('pairs are joined by name', async t => {
  const sides = ['abd', 'bce'].map(names => stream([...names].map(name => entry(name))))
  const pairs = await Array.fromAsync(inPairs(sides[0]!, sides[1]!))
  t.equal(
    pairs.map(({ source, copy }) => (source?.name ?? '-') + (copy?.name ?? '-')).join(),
    'a-,bb,-c,d-,-e',
  )
})

t.test('a difference is blamed on the side that made it, and time on neither', async t => {
  const ends = new Map([
    ['due', 0],
    ['long', 60_000],
  ])
  const history: History = { start: 5, ends, isOwn: ({ stamp }) => stamp === 1 }
  const find = (source?: Partial<Entry>, copy?: Partial<Entry>, from: Api = 2) =>
    judge(
      planOf(from, 3),
      { source: source && entry('/k', source), copy: copy && entry('/k', copy) },
      history,
      0,
    )
  t.equal(find({ ...life('long', 90_000), stamp: 9 }, life(1n)), 'same')
  t.equal(find(life(2n), life(1n), 3), 'sourceChanged')
  t.equal(find({}, life(1n)), 'sourceChanged')
  t.equal(find(value('new'), {}), 'sourceChanged')
  t.equal(find({}, { ...value('new'), stamp: 2 }), 'destinationChanged')
  t.equal(find({ stamp: 6 }), 'sourceChanged')
  t.equal(find(life('long')), 'destinationChanged')
  t.equal(find({ ...life('due'), stamp: 9 }), 'lacking')
  t.equal(find({ name: '/emptied/' }), 'lacking')
  t.equal(find(undefined, life(1n, 1_000)), 'expired')
  t.equal(find(undefined, life(1n)), 'sourceChanged')
  t.equal(find(undefined, { stamp: 2 }), 'destinationChanged')
})

t.test('a key counts as renewed if it outlives its copy by more than rounding explains', async t => {
  const copy = entry('/k', life(1n, 10_000))
  const renewed = (endMs: number) => isRenewed({ source: entry('/k', life('/k', endMs)), copy })
  t.strictSame([5_000, 12_000, 15_000].map(renewed), [false, false, true])
  t.notOk(isRenewed({ source: entry('/k', life('/k')), copy: undefined }), 'it will be written again')
  t.notOk(isRenewed({ source: entry('/k'), copy: entry('/k') }))
})

t.test('batches are bounded by keys and bytes', async t => {
  const entries = Array.from({ length: 131 }, (_, at) =>
    entry('k', at === 129 ? value('x'.repeat(600_000)) : {}),
  )
  t.strictSame(
    (await Array.fromAsync(inBatches(stream(entries)))).map(({ length }) => length),
    [128, 1, 1, 1],
  )
})

t.test('a token gets its directory and its order, and a large directory passes as it is', async t => {
  const token = ['1', '_config/size', 'b'].map((name, at) =>
    entry(TOKEN + name, { ...life(1n), created: [3, 1, 2][at]! }),
  )
  const names = async (entries: Entry[]) =>
    (await Array.fromAsync(inWriteOrder(planOf(3, 2), stream(entries)))).map(({ name }) =>
      name.replace(TOKEN, 'T/'),
    )
  t.strictSame(await names([...token, entry('/z')]), ['T/', 'T/_config/size', 'T/b', 'T/1', '/z'])
  const many = Array.from({ length: 200 }, (_, at) => String(at))
  t.strictSame(
    await names(many.map(name => entry(TOKEN + name))),
    many.map(name => `T/${name}`),
  )
})

t.test('hidden names are asked for where they are known', async t => {
  const hidden = new HiddenNames(['/a/_b/c_d/_e'])
  t.strictSame(
    ['/', '/a/', '/a/_b/', '/a/_b/c_d/', TOKEN].map(name => hidden.within(name)),
    [
      ['/_coreos.com', '/_etcd', '/_orlop'],
      ['/a/_b'],
      [],
      ['/a/_b/c_d/_e'],
      [`${TOKEN}_config`, `${TOKEN}_state`],
    ],
  )
})

t.test('stamps in any order become runs', async t => {
  const stamps = new Stamps()
  for (const stamp of [5, 3, 9, 4, 4, 8, 6]) stamps.add(stamp)
  t.strictSame(
    [[2, 3, 4, 5, 6, 7, 8, 9, 10].filter(stamp => stamps.has(stamp)), stamps.runs],
    [[3, 4, 5, 6, 8, 9], 2],
  )
})

t.test('names are quoted for a line and for a shell', async t => {
  t.equal(shown('a\nb'), '"a\\nb"')
  t.equal(commandLine(['del', '', "it's"]), `del '' 'it'\\''s'`)
})

t.test('a destination with keys is refused before anything is written', async t => {
  const side = { open: () => 1, read: () => [{ name: '/k', ...value('v') }] }
  for (const to of [2, 3] as const)
    await t.rejects(new Copy(planOf(3, to), { source: side, destination: side }).run(), /has keys already/)
})
