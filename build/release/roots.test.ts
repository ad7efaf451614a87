import { createPublicKey } from 'node:crypto'
import t from 'tap'
import { keyIdOf, publicKeyOf } from '../../update-engine/release/envelope.ts'
import { spkiOf } from './keyfile.ts'
import { changeRoot, describeChange, findKey, firstRootText, nextName } from './roots.ts'
import { keyFromSeed } from './signing.ts'

const key = (role, name, seed) => ({
  role,
  name,
  spki: spkiOf(createPublicKey(keyFromSeed(Buffer.alloc(32, seed)))),
})
const idOf = ({ spki }) => keyIdOf(publicKeyOf(spki, 'key'))
const [root, release, channel, next] = [
  key('root', 'root-1', 1),
  key('release', 'release-1', 2),
  key('channel', 'channel-1', 3),
  key('release', 'release-2', 4),
]
const expires = '2028-01-01T00:00:00Z'
const first = firstRootText([root, release, channel], { threshold: 1, expires, isForDevelopment: false })

t.test('a change, and what whoever signs it is shown', async t => {
  const second = changeRoot(first, { add: [next], remove: ['release-1'], expires: '2029-01-01T00:00:00Z' })
  t.equal(second.version, 2)
  t.strictSame(second.roles.release.keyids, [idOf(next)])
  t.strictSame(Object.keys(second.keys).sort(), [root, channel, next].map(idOf).sort())
  t.strictSame(describeChange(first, second), [
    `release-2 (${idOf(next).slice(0, 8)}) may sign for release`,
    `release-1 (${idOf(release).slice(0, 8)}) may not sign for release any more`,
    'it is valid until 2029-01-01',
  ])
  t.strictSame(first.roles.release.keyids, [idOf(release)], 'the root before stays as it was')
})

t.test('names of keys', async t => {
  t.equal(findKey(first, 'root-1'), idOf(root))
  t.equal(findKey(first, idOf(root).slice(0, 8)), idOf(root))
  t.throws(() => findKey(first, idOf(root).slice(0, 4)), {
    message: /no key is called/,
    hint: /there are root-1/,
  })
  t.equal(nextName('release', ['release-2', 'root-7', 'release-x']), 'release-3')
  t.equal(nextName('root', []), 'root-1')
})
