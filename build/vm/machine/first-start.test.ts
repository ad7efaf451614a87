import t from 'tap'
import { hasNeverStarted, judgeDisk, judgeKey } from './first-start.ts'

t.test('every state of the folder', async t => {
  for (const [files, disk, isDeletable] of [
    ['', 'create', true],
    ['base', 'create', true],
    ['record', 'create', false],
    ['base record', 'lost', false],
    ['overlay', 'keep', false],
    ['base overlay', 'keep', false],
    ['overlay record', 'keep', false],
    ['base overlay record', 'keep', false],
  ]) {
    const [hasBase, hasOverlay, hasRecord] = ['base', 'overlay', 'record'].map(name => files.includes(name))
    const folder = { hasBase, hasOverlay, hasRecord }
    t.strictSame([judgeDisk(folder), hasNeverStarted(folder)], [disk, isDeletable], files || 'empty')
  }
})

t.test('a key is created only if neither half is there', async t => {
  t.strictSame(
    [judgeKey(true, 400), judgeKey(true, 0), judgeKey(false, 400), judgeKey(false, 0)],
    ['keep', 'keep', 'derive', 'create'],
  )
})
