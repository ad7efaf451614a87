import t from 'tap'
import { directory, file, link, treeOf } from '../fixtures.ts'
import { treeDigest } from './texts.ts'

t.test('the digest, which keys the cached root image, changes with everything but times', async t => {
  const plain = treeDigest(treeOf(file('a', 'x')))
  const others = {
    path: file('b', 'x'),
    content: file('a', 'y'),
    mode: file('a', 'x', { mode: 0o600 }),
    user: file('a', 'x', { uid: 1 }),
    group: file('a', 'x', { gid: 1 }),
    attribute: file('a', 'x', { xattrs: { 'security.capability': Uint8Array.of(1) } }),
    type: directory('a', { mode: 0o644 }),
  }
  for (const [what, entry] of Object.entries(others)) t.not(treeDigest(treeOf(entry)), plain, what)
  t.not(treeDigest(treeOf(link('a', 'b'))), treeDigest(treeOf(link('a', 'c'))), 'target')
  t.equal(treeDigest(treeOf(file('a', 'x', { mtime: 99 }))), plain)
})
