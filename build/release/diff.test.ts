import { constants, zstdCompressSync } from 'node:zlib'
import t from 'tap'
import { Random } from '../../test/lib/random.ts'
import { blocksOf } from '../../test/lib/update/machine.ts'
import { chunked } from '../../test/lib/update/mirror.ts'
import { packedImage, textOf } from '../../test/lib/update/packed.ts'
import { applyPatch, decodePatch, PLAIN_BYTES_MAX } from '../../update-engine/release/patch.ts'
import { diffImages } from './diff.ts'
import { splitFrames } from './frames.ts'

const TEXTS = [0, 1, 2, 3].map(textOf)
const OLD = packedImage(TEXTS)
const diff = (before, after) => diffImages(chunked(before), chunked(after))

/** Makes the new image from the old one, the new one's list of chunks and a patch. */
function rebuild(before, chunks, bytes) {
  const known = new Map()
  let at = 0
  for (const { blocks, sha256 } of chunked(before).chunks) {
    known.set(sha256.toString('hex'), before.subarray(at, at + blocks * 4096))
    at += blocks * 4096
  }
  const patch = decodePatch(bytes, before.length, 'patch')
  let rest = applyPatch(
    patch,
    patch.old.map(({ offset, length }) => before.subarray(offset, offset + length)),
  )
  const take = blocks => {
    const taken = rest.subarray(0, blocks * 4096)
    rest = rest.subarray(taken.length)
    return taken
  }
  return Buffer.concat(chunks.map(({ blocks, sha256 }) => known.get(sha256.toString('hex')) ?? take(blocks)))
}

t.test('a patch of any edit gives the new image', async t => {
  const random = new Random(20261225)
  for (let round = 0; round < 10; round++) {
    const texts = TEXTS.map(text => {
      const at = random.below(text.length)
      return `${text.slice(0, at)}edit ${round}${text.slice(at + random.below(9000))}`
    })
    const after = packedImage(texts, { [constants.ZSTD_c_compressionLevel]: 1 + random.below(19) })
    after[random.below(after.length)] ^= round % 2
    const patch = await diff(OLD, after)
    t.ok(rebuild(OLD, chunked(after).chunks, patch).equals(after), `${patch.length} bytes`)
  }
})

t.test('a frame that no level gives travels as it is', async t => {
  const after = Buffer.concat([
    packedImage(TEXTS.map(text => `new ${text}`)),
    packedImage([textOf(9)], { [constants.ZSTD_c_checksumFlag]: 1 }),
  ])
  t.ok(rebuild(OLD, chunked(after).chunks, await diff(OLD, after)).equals(after))
})

t.test('there is no patch', async t => {
  t.equal(await diff(OLD, OLD), undefined, 'for the same image')
  t.equal(await diff(OLD, blocksOf([7001, 7002, 7003])), undefined, 'when it saves nothing')
  const huge = packedImage(['x'.repeat(PLAIN_BYTES_MAX / 2), 'y'.repeat(PLAIN_BYTES_MAX / 2)])
  t.equal(await diff(OLD, huge), undefined, 'when the new side is past the limit')
  t.equal(await diff(huge, OLD), undefined, 'or the old one')
})

t.test('frames are found whatever their header, and among broken ones', async t => {
  const texts = ['', 'a', 'ab'.repeat(200), 'z'.repeat(400_000), TEXTS.join('')]
  const kinds = [{}, { [constants.ZSTD_c_checksumFlag]: 1 }, { [constants.ZSTD_c_contentSizeFlag]: 0 }]
  for (const params of kinds) {
    const frames = texts.map(text => zstdCompressSync(text, { params }))
    const broken = frames.at(-1).subarray(0, 100)
    const bytes = Buffer.concat([broken, ...frames, broken, broken.subarray(0, 4)])
    const stretches = [...splitFrames(bytes)]
    t.strictSame(
      stretches.flatMap(({ plain }) => plain?.toString() ?? []),
      texts,
    )
    t.ok(Buffer.concat(stretches.map(stretch => stretch.bytes)).equals(bytes), 'no byte is lost')
  }
})
