import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import t from 'tap'
import { VERITY_BLOCK } from '../slots/verity.ts'
import { CUT_RULE, Cutter } from './chunks.ts'
import { decodeHead, decodePage, encodeIndex } from './pages.ts'

const sha256 = bytes => createHash('sha256').update(bytes).digest()

/** `blockOf` makes a block from its number: hashes of hashes. */
function blockOf(number) {
  const parts = [sha256(`orlop block ${number}`)]
  while (parts.length < VERITY_BLOCK / 32) parts.push(sha256(parts.at(-1)))
  return Buffer.concat(parts)
}

const BLOCKS = Array.from({ length: 1000 }, (_, index) => blockOf(index))

function chunksOf(blocks) {
  const chunks = []
  const cutter = new Cutter(CUT_RULE, chunk => chunks.push(chunk))
  cutter.update(Buffer.concat(blocks))
  cutter.finish()
  return chunks
}

t.test('chunks and index of the specification', async t => {
  t.equal(crc32(BLOCKS[0]).toString(16), '18c0f4d7')
  const chunks = chunksOf(BLOCKS)
  t.equal(chunks.length, 474)
  t.strictSame(
    chunks.slice(0, 10).map(({ blocks }) => blocks),
    [4, 6, 1, 2, 1, 3, 1, 1, 1, 1],
  )
  t.equal(
    chunks[0].sha256.toString('hex'),
    'd36975e2d60af60b40a5dcb48110d7193f769781949b059f73b3cfb6f9406ed6',
  )
  const { head, file } = encodeIndex(chunks)
  t.equal(head.length, 308)
  t.equal(sha256(head).toString('hex'), 'f0cf65b9478a19008dfc271532213c3519209bee93c98501db16c9e62e0af79f')
  t.equal(file.length, 15_950)
  t.equal(sha256(file).toString('hex'), '93f4d35da97ea3c1d3df785489c0643570817f2d93d0b408e6ab1db680b6664b')
  const read = decodeHead(head, file.length, 'root.idx')
  t.strictSame(
    read.pages.map(page => page.chunks),
    [18, 49, 52, 93, 131, 67, 54, 10],
  )
  const back = read.pages.flatMap(page =>
    decodePage(file.subarray(page.offset, page.offset + page.size), page, 'root.idx'),
  )
  t.strictSame(back, chunks)
})

t.test('data that moved is found again', async t => {
  const changed = [...BLOCKS]
  changed[100] = blockOf(7000)
  changed.splice(500, 0, blockOf(5000), blockOf(5001))
  const known = new Set(chunksOf(BLOCKS).map(({ sha256 }) => sha256.toString('hex')))
  const chunks = chunksOf(changed)
  const fresh = chunks.filter(({ sha256 }) => !known.has(sha256.toString('hex')))
  t.equal(fresh.length, 3)
  t.equal(
    fresh.reduce((sum, { blocks }) => sum + blocks, 0),
    13,
  )
  const pagesOf = of => {
    const { head, file } = encodeIndex(of)
    return decodeHead(head, file.length, 'x').pages.map(({ sha256 }) => sha256.toString('hex'))
  }
  const old = new Set(pagesOf(chunksOf(BLOCKS)))
  t.equal(pagesOf(chunks).filter(page => !old.has(page)).length, 2)
})

t.test('a damaged index is refused, wherever the damage is', async t => {
  const { head, file } = encodeIndex(chunksOf(BLOCKS.slice(0, 200)))
  const pages = decodeHead(head, file.length, 'x').pages
  t.throws(() => decodeHead(head, file.length - 1, 'root.idx'), { message: /^root.idx does not add up/ })
  t.throws(() => decodeHead(head.subarray(0, -1), file.length, 'root.idx'), { message: /head of/ })
  t.throws(() => decodeHead(Buffer.alloc(3), 3, 'root.idx'), { message: 'root.idx is not an image index' })
  let refused = 0
  for (let at = 0; at < head.length; at++) {
    const changed = Buffer.from(head)
    changed[at] ^= 0x10
    try {
      const now = decodeHead(changed, file.length, 'x').pages
      for (const page of now) decodePage(file.subarray(page.offset, page.offset + page.size), page, 'x')
    } catch (error) {
      t.equal(error.name, 'UserError', String(error))
      refused++
    }
  }
  // The rule by which it was cut and two reserved bytes are guarded by the hash of the head alone.
  t.ok(refused >= head.length - 4, `${refused} of ${head.length}`)
  const page = Buffer.from(file.subarray(pages[0].offset, pages[0].offset + pages[0].size))
  page[5] ^= 1
  t.throws(() => decodePage(page, pages[0], 'root.idx'), {
    message: /^root.idx: the page at byte \d+ is damaged$/,
  })
})
