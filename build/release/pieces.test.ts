import { createHash } from 'node:crypto'
import t from 'tap'
import { lackingPieces } from './pieces.ts'

const chunk = (name: string, blocks: number) => ({
  blocks,
  sha256: createHash('sha256').update(name).digest(),
})
const known = (...names: string[]) => new Set(names.map(name => chunk(name, 1).sha256.toString('hex')))

t.test('what somebody lacks of an image', async t => {
  const chunks = [chunk('a', 1), chunk('b', 2), chunk('c', 3), chunk('d', 1), chunk('e', 8), chunk('f', 1)]
  t.strictSame(lackingPieces(chunks, known(), 9), [{ start: 0, blocks: 16 }])
  t.strictSame(lackingPieces(chunks, known('a', 'b', 'c', 'd', 'e', 'f'), 9), [])
  t.strictSame(lackingPieces(chunks, known('a', 'd', 'e'), 9), [
    { start: 1, blocks: 5 },
    { start: 15, blocks: 1 },
  ])
  t.strictSame(lackingPieces(chunks, known('b', 'd', 'e'), 2), [
    { start: 0, blocks: 6 },
    { start: 15, blocks: 1 },
  ])
  t.strictSame(lackingPieces(chunks, known('b', 'd', 'e'), 1), [{ start: 0, blocks: 16 }])
})
