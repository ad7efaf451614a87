// The reader of pages, on real logs and fuzzed. ORLOP_FUZZ_ROUNDS and ORLOP_SEED make the run longer, or another.

import { readFile } from 'node:fs/promises'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { type Control, parseControl } from '../../../daemons/apps/backup/follow/control.ts'
import { type Cursor, scan, segmentName } from '../../../daemons/apps/backup/follow/wal.ts'
import { Random } from '../../lib/random.ts'
import { BASE, controlOf, FakeLog, GEOMETRY } from './fake.ts'

const ROUNDS = Number(process.env.ORLOP_FUZZ_ROUNDS ?? 10_000)
const random = new Random(Number(process.env.ORLOP_SEED ?? 1))
const { pageBytes, segmentBytes } = GEOMETRY
const SAMPLES = new URL('../../fixtures/postgres-logs.json', import.meta.url)

/** Each has a pg_control, the log from its checkpoint on, and where pg_waldump has found records in that. */
const samples = JSON.parse(await readFile(SAMPLES, 'utf8')).map(({ version, control, log, starts }) => ({
  version,
  starts,
  control: Buffer.from(control, 'base64'),
  log: gunzipSync(Buffer.from(log, 'base64')),
}))

/** Returns a log that crosses into its second segment, from one of its records on. */
function piece(base = BASE) {
  const log = new FakeLog(2, base)
  log.add(Buffer.alloc(Math.floor((segmentBytes - 6 * pageBytes) * (1 - 24 / pageBytes))))
  log.fill(random, 40)
  const cursors = log.cursors.slice(1)
  return { cursors, bytes: log.slice(cursors[0].at) }
}

/** Returns the cursors that `scan` reaches as it gets more and more of the bytes. */
function cursorsIn(bytes: Buffer, from: Cursor, geometry = GEOMETRY): Cursor[] {
  const cursors = [from]
  for (let end = from.at; end <= from.at + bytes.length; end += 8) {
    const last = cursors.at(-1)
    const { cursor } = scan(bytes.subarray(last.at - from.at, end - from.at), last, geometry)
    if (cursor.at !== last.at) cursors.push(cursor)
  }
  return cursors
}

const DAMAGES: Record<string, (bytes: Buffer, at: number, former: Buffer) => void> = {
  'a flipped bit': (bytes, at) => (bytes[at] ^= 1 << random.below(8)),
  'a number at its limit': (bytes, at) =>
    bytes.writeUInt32LE(random.pick([0, 1, 23, 24, 2 ** 31, 2 ** 32 - 1]), at - (at % 4)),
  zeros: (bytes, at) => bytes.fill(0, at, Math.min(bytes.length, at + 1 + random.below(2 * pageBytes))),
  noise: (bytes, at) =>
    bytes.set(
      bytes.subarray(at, at + 64).map(() => random.below(256)),
      at,
    ),
  'a torn read': (bytes, at, former) => former.copy(bytes, at, at, at + 1 + random.below(pageBytes)),
  'a former life': (bytes, at, former) => former.copy(bytes, at, at),
  'a page in the wrong place': (bytes, at) => bytes.copyWithin(at, at + pageBytes, at + 2 * pageBytes),
}

t.test('real logs have the records that pg_waldump finds', async t => {
  t.strictSame(
    samples.map(({ version }) => version),
    [13, 14, 15, 16, 17, 18],
  )
  for (const { version, control, log, starts } of samples) {
    const parsed = parseControl(control) as Control
    t.has(parsed, {
      state: 'running',
      timeline: 1,
      pageBytes: 8192,
      segmentBytes: 16 << 20,
      isMinimal: false,
    })
    const cursors = cursorsIn(log, { at: parsed.checkpoint, last: 0, crc: 0 }, parsed)
    t.strictSame(
      cursors.slice(1).map(({ last }) => last),
      starts,
      `PostgreSQL ${version}`,
    )
    t.equal(cursors.at(-1).at % parsed.segmentBytes, 0, 'the last one is a switch')
  }
})

t.test('a log that is cut anywhere gives each whole record, and asks for more', async t => {
  for (let round = 0; round < 10; round++) {
    const { cursors, bytes } = piece()
    t.ok(cursors.at(-1).at > BASE + segmentBytes)
    t.strictSame(cursorsIn(bytes, cursors[0]), cursors)
    const stops = new Set<string>()
    for (let end = round; end < bytes.length; end += 37)
      stops.add(scan(bytes.subarray(0, end), cursors[0], GEOMETRY).stop)
    t.strictSame([...stops], ['short'])
  }
})

t.test('a switch ends its segment, and a record of a tablespace is set apart', async t => {
  const log = new FakeLog().fill(random, 3)
  log.add(Buffer.from('/elsewhere'), 5)
  log.switch()
  const [before, after, next] = log.cursors.slice(-3)
  t.strictSame(scan(log.bytes, log.cursors[0], GEOMETRY), {
    cursor: after,
    length: after.at - BASE,
    stop: 'tablespace',
    before: { cursor: before, length: before.at - BASE },
  })
  const length = log.ends.at(-1) - after.at
  t.strictSame(scan(log.slice(after.at, next.at), after, GEOMETRY), { cursor: next, length, stop: 'switch' })
  t.strictSame(
    [segmentName(BASE, GEOMETRY), segmentName(next.at, GEOMETRY)],
    ['000000010000000000000FFF', '000000010000000100000000'],
  )
})

t.test('pages and records of another log end it', async t => {
  const log = new FakeLog().fill(random, 20)
  const reached = (from: Cursor, geometry = {}) =>
    scan(log.slice(from.at), from, { ...GEOMETRY, ...geometry }).length
  for (const other of [
    { system: 'ff'.repeat(8) },
    { timeline: 2 },
    { pageBytes: 2048 },
    { segmentBytes: 1 << 19 },
  ])
    t.equal(reached(log.cursors[0], other), 0, JSON.stringify(other))
  t.equal(reached({ ...log.cursors[5], last: log.cursors[4].last }), 0, 'a record that follows another')
  t.equal(
    scan(log.bytes, { at: BASE + segmentBytes, last: 0, crc: 0 }, GEOMETRY).length,
    0,
    'a renamed segment',
  )
})

t.test('fuzzed: all that passes is what was written, and all before the damage passes', async t => {
  const cases = [
    // Each has its own positions: at the same ones, the bytes of another would be a valid log.
    ...Array.from({ length: 8 }, (_, at) => ({ ...piece(BASE + 2 * at * segmentBytes), geometry: GEOMETRY })),
    ...samples.map(({ control, log }) => {
      const geometry = parseControl(control) as Control
      const cursors = cursorsIn(log, { at: geometry.checkpoint, last: 0, crc: 0 }, geometry).slice(1, -1)
      const [from, to] = [cursors[0], cursors.at(-1)].map(({ at }) => at - geometry.checkpoint)
      return { cursors, bytes: log.subarray(from, to), geometry }
    }),
  ].map(one => ({ ...one, isFree: freeBytes(one.cursors, one.bytes, one.geometry) }))
  const [wrong, stopped] = [[] as string[], new Set<string>()]
  for (let round = 0; round < ROUNDS; round++) {
    const { cursors, bytes, geometry, isFree } = random.pick(cases)
    const [damaged, kinds] = [Buffer.from(bytes), random.sample(Object.keys(DAMAGES), 1 + random.below(2))]
    for (const kind of kinds) {
      const former = Buffer.alloc(bytes.length, random.pick(cases).bytes)
      // Headers are few bytes, and have the most rules.
      const near = random.pick([
        random.pick(cursors).at,
        (Math.floor(random.pick(cursors).at / geometry.pageBytes) + 1) * geometry.pageBytes,
      ])
      const at = random.chance(0.6) ? near - cursors[0].at + random.below(40) : random.below(bytes.length)
      DAMAGES[kind](damaged, Math.min(at, bytes.length - 1), former)
    }
    const { cursor, length } = scan(damaged, cursors[0], geometry)
    const firstChange = (counts: (at: number) => boolean): number => {
      for (let at = 0; at < bytes.length; at++) if (damaged[at] !== bytes[at] && counts(at)) return at
      return bytes.length
    }
    const changedAt = cursors[0].at + firstChange(() => true)
    const sound = cursors.findLast(({ at }) => at <= changedAt)
    const isRight =
      cursors.some(one => JSON.stringify(one) === JSON.stringify(cursor)) &&
      length === cursor.at - cursors[0].at &&
      cursor.at >= sound.at &&
      firstChange(at => !isFree[at]) >= length
    if (!isRight) wrong.push(`round ${round}: ${kinds}`)
    if (length < bytes.length && kinds.length === 1) stopped.add(kinds[0])
  }
  t.strictSame(wrong.slice(0, 10), [], `${ROUNDS} rounds`)
  t.strictSame([...stopped].sort(), Object.keys(DAMAGES).sort(), 'each kind of damage has ended a log')
})

t.test('fuzzed: a damaged pg_control is never taken for another', async t => {
  const answers = new Set<string>()
  for (let round = 0; round < ROUNDS; round++) {
    const { control } = random.pick<{ control: Buffer }>(samples)
    const damaged = Buffer.from(control.subarray(0, random.chance(0.1) ? random.below(512) : 512))
    if (damaged.length > 4)
      random.pick(Object.values(DAMAGES).slice(0, 4))(damaged, random.below(damaged.length - 4), control)
    const parsed = parseControl(damaged)
    answers.add(JSON.stringify(parsed) === JSON.stringify(parseControl(control)) ? 'the same' : parsed.kind)
  }
  t.strictSame([...answers].sort(), ['damaged', 'the same', 'unknown'])
  for (const odd of [{ version: 1900 }, { state: 7 }, { checkpoint: 2 ** 60 }, { checkpoint: BASE + 41 }])
    t.strictSame(parseControl(controlOf(odd)), { kind: 'unknown' }, JSON.stringify(odd))
})

/** `freeBytes` marks what no check covers and recovery does not use: padding, and a page's version and hints. */
function freeBytes(
  cursors: Cursor[],
  bytes: Buffer,
  { pageBytes, segmentBytes }: typeof GEOMETRY,
): Uint8Array {
  const [isFree, base] = [new Uint8Array(bytes.length), cursors[0].at]
  for (let page = Math.ceil(base / pageBytes) * pageBytes; page < base + bytes.length; page += pageBytes) {
    const at = page - base
    for (const free of [0, 2, 20, 21, 22, 23, ...(bytes[at + 2] & 1 ? [] : [16, 17, 18, 19])])
      isFree[at + free] = 1
  }
  for (const { at, last } of cursors.slice(1)) {
    let [end, left] = [last, bytes.readUInt32LE(last - base)]
    for (; left > 0; left--, end++) if (end % pageBytes === 0) end += end % segmentBytes === 0 ? 40 : 24
    isFree.fill(1, end - base, at - base)
  }
  return isFree
}
