import t from 'tap'
import { Mirror } from '../../test/lib/update/mirror.ts'
import { judgeRoots } from './roots.ts'

const mirror = new Mirror('unused')
const DOCUMENTS = { first: mirror.rootDocument(1), second: mirror.rootDocument(2), empty: Buffer.alloc(0) }

t.test("the image's root is trusted only if no newer one may have been stored", async t => {
  for (const [own, stored, expected] of [
    ['first', 'absent', 'first'],
    ['first', 'second', 'second'],
    ['second', 'first', 'second'],
    ['absent', 'first', 'first'],
    ['empty', 'first', 'first'],
    ['second', 'empty', 'damaged'],
    ['absent', 'empty', 'damaged'],
    ['absent', 'absent', 'none'],
  ])
    t.strictSame(
      judgeRoots(DOCUMENTS[own], DOCUMENTS[stored]),
      expected in DOCUMENTS ? { kind: 'trust', envelope: DOCUMENTS[expected] } : { kind: expected },
      `image: ${own}, stored: ${stored}`,
    )
})
