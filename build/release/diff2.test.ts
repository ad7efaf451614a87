import { constants } from 'node:zlib'
import t from 'tap'
import { Random } from '../../test/lib/random.ts'
import { blocksOf } from '../../test/lib/update/machine.ts'
import { chunked } from '../../test/lib/update/mirror.ts'
import { packedImage, textOf } from '../../test/lib/update/packed.ts'
import {
  applied,
  baseOf,
  FIXED,
  largeRoot,
  rebuilt,
  streamsOf,
  UNFIXED,
} from '../../test/lib/update/patch2.ts'
import { applyDelta, Reader } from '../../update-engine/release/delta.ts'
import { LIMITS, Patch2, packWith } from '../../update-engine/release/patch2.ts'
import { Matcher, Writer } from './delta.ts'
import { changeOf, Differ, patchesOfRoot, readableOf } from './diff2.ts'
import { listFrames, partsOf } from './parts.ts'

const SEED = Number(process.env.ORLOP_SEED ?? 20261231)
const TEXTS = [0, 1, 2, 3].map(textOf)
const noise = (first, count) => blocksOf(Array.from({ length: count }, (_, block) => first + block))

function diff(before, after) {
  const [old, fresh] = [chunked(before), chunked(after)]
  return new Differ(readableOf(fresh)).from(readableOf(old), changeOf(old, fresh))
}

/** Returns the bytes of the chunks that a machine still lacks after the patch. */
function lacking(before, after, patch) {
  const known = new Set(chunked(before).chunks.map(({ sha256 }) => sha256.toString('hex')))
  const made = applied(patch, before, Buffer.alloc(after.length))
  let [at, bytes] = [0, 0]
  for (const { blocks, sha256 } of chunked(after).chunks) {
    const end = at + blocks * 4096
    if (!known.has(sha256.toString('hex')) && made.compare(after, at, end, at, end) !== 0) bytes += end - at
    at = end
  }
  return bytes
}

/** Joins stretches of `base`, some with changed bytes, with new ones and with runs of one byte. */
function edited(base, random) {
  const stretches = Array.from({ length: random.below(8) }, () => {
    const length = random.below(random.pick([3, 30, 3000]))
    const kind = random.below(5)
    if (kind === 0) return Buffer.alloc(length, random.below(2))
    if (kind === 1) return noise(random.below(1000), 1).subarray(0, length)
    const start = random.pick([0, random.below(base.length + 1), Math.max(0, base.length - length)])
    return Buffer.from(base.subarray(start, start + length)).map(byte =>
      random.chance((kind - 2) * 0.05) ? random.below(256) : byte,
    )
  })
  return Buffer.concat(stretches)
}

t.test(`any deltas give their targets, and use up their streams (seed ${SEED})`, async t => {
  const random = new Random(SEED)
  const each = make => ({
    runs: make('runs'),
    gaps: make('gaps'),
    differences: make('differences'),
    literals: make('literals'),
  })
  const wrong = []
  for (let round = 0; round < 300; round++) {
    const base = edited(noise(round, 2), random)
    const targets = [0, 1, 2].map(() => edited(base, random))
    const [matcher, writers] = [new Matcher(base), each(() => new Writer())]
    for (const target of targets) matcher.describe(target, writers)
    const readers = each(name => new Reader(writers[name].bytes))
    for (const target of targets) {
      const made = Buffer.alloc(target.length, 0xaa)
      applyDelta(made, baseOf(base), readers)
      if (!made.equals(target)) wrong.push(round)
    }
    if (!Object.values(readers).every(({ isAtEnd }) => isAtEnd)) wrong.push(round)
  }
  t.strictSame(wrong, [])
})

t.test(`a patch of any edit gives all lacking chunks (seed ${SEED})`, async t => {
  const random = new Random(SEED)
  for (let round = 0; round < 8; round++) {
    const texts = TEXTS.map(text => {
      const at = random.below(text.length)
      return random.pick([
        text,
        rebuilt(text),
        `${text.slice(0, at)}edit${text.slice(at + random.below(9000))}`,
      ])
    })
    const after = packedImage([...texts.slice(1), `new ${texts[0]}`], {
      [constants.ZSTD_c_compressionLevel]: 1 + random.below(19),
      [constants.ZSTD_c_checksumFlag]: random.below(2),
    })
    const { bytes, isWhole } = await diff(UNFIXED.root, after)
    t.strictSame([isWhole, lacking(UNFIXED.root, after, bytes)], [true, 0], `${bytes.length} bytes`)
  }
})

t.test('inodes that shift cost little, and the tails among them are not packed again', async t => {
  const inodes = shift => {
    const entries = Array.from({ length: 400 }, (_, index) => {
      const inode = Buffer.from(noise(index, 1).subarray(0, 32 + (index === 0 ? shift * 16 : 0)))
      inode.writeUInt32LE(index * 77 + shift, 16)
      return [inode, packWith(9, Buffer.from(textOf(0).slice(index * 90, index * 90 + 900)))]
    })
    return Buffer.concat(entries.flat(), 60 * 4096)
  }
  const { bytes } = await diff(inodes(0), inodes(2))
  t.equal(lacking(inodes(0), inodes(2), bytes), 0)
  t.ok(bytes.length < 2000, `${bytes.length} bytes`)
  const { oldParts } = new Patch2(baseOf(bytes), 60 * 4096)
  t.strictSame(
    oldParts.filter(({ plainLength }) => plainLength > 0),
    [],
  )
})

t.test('what a patch cannot shrink is left to the chunks', async t => {
  t.equal(await diff(UNFIXED.root, UNFIXED.root), undefined)
  t.equal(await diff(UNFIXED.root, noise(7000, 3)), undefined)
  const unrepeatable = packedImage([rebuilt(TEXTS[0])], { [constants.ZSTD_c_contentSizeFlag]: 0 })
  const after = Buffer.concat([FIXED.root, noise(7000, 100), unrepeatable])
  const { bytes, isWhole } = await diff(UNFIXED.root, after)
  const left = lacking(UNFIXED.root, after, bytes)
  t.equal(isWhole, false)
  t.ok(
    bytes.length < 50_000 && left > 350_000 && left < 480_000,
    `${bytes.length} bytes, and ${left} in chunks`,
  )
})

t.test('a long delta comes in sections', async t => {
  const before = noise(0, 800)
  const after = Buffer.from(before).map((byte, at) => (at % 64 < 20 ? byte + 1 : byte))
  const { bytes } = await diff(before, after)
  t.ok(streamsOf(bytes).length > 6)
  t.equal(lacking(before, after, bytes), 0)
})

t.test('format 2 is written unless format 1 is as good', async t => {
  const formats = async (before, after) =>
    (await patchesOfRoot(chunked(before), 'a'.repeat(64), chunked(after))).map(({ entry }) =>
      entry.name.slice(22),
    )
  t.strictSame(await formats(UNFIXED.root, FIXED.root), ['2.patch', 'patch'])
  t.strictSame(await formats(UNFIXED.root, Buffer.concat([FIXED.root, noise(7000, 40)])), ['patch'])
  t.strictSame(await formats(packedImage(['one']), packedImage(['two'])), ['patch'])
  t.strictSame(
    await formats(largeRoot('old'), largeRoot('newer')),
    ['2.patch'],
    'past the limits of format 1',
  )
})

t.test('frames are found across the windows of the search, unless they exceed a part', async t => {
  const frame = packWith(1, Buffer.from(TEXTS[0]))
  const offsets = [0, (8 << 20) - 100, (8 << 20) - 100 + frame.length, (12 << 20) - 100]
  const file = Buffer.alloc(13 << 20)
  for (const offset of offsets) frame.copy(file, offset)
  packWith(1, Buffer.alloc(LIMITS.partBytes + 1)).copy(file, 1 << 20)
  const frames = await listFrames({
    size: file.length,
    read: async (at, length) => file.subarray(at, at + length),
  })
  t.strictSame(
    frames.map(({ offset }) => offset),
    offsets,
  )
})

t.test('a frame that touches a range is taken whole, and once', async t => {
  const frame = { offset: 100, length: 100, plainLength: 500 }
  const ranges = [
    { offset: 120, length: 10 },
    { offset: 190, length: 30 },
  ]
  t.strictSame(partsOf(ranges, [{ ...frame, key: 'a' }], []), [
    frame,
    { offset: 200, length: 20, plainLength: 0 },
  ])
})
