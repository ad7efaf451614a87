// Every decoder of an update gets damaged input. It must refuse it in one line, or give a value that holds what callers
// rely on. ORLOP_FUZZ_ROUNDS and ORLOP_SEED make a long run of it: docs/testing.md, "Longer runs".

import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { Random } from '../../test/lib/random.ts'
import { blocksOf } from '../../test/lib/update/machine.ts'
import { Mirror } from '../../test/lib/update/mirror.ts'
import { packedImage, textOf } from '../../test/lib/update/packed.ts'
import { applied, patchBetween, patchOf, rebuilt, streamsOf } from '../../test/lib/update/patch2.ts'
import { decodeState, encodeState, readOrRepair } from '../slots/grubenv.ts'
import { decodeChannel } from './channel.ts'
import { decodeEnvelope, openEnvelope } from './envelope.ts'
import { decodeHead, decodePage } from './pages.ts'
import { applyPatch, decodePatch, PLAIN_BYTES_MAX } from './patch.ts'
import { decodeRelease, RELEASE_TYPE } from './release.ts'
import { decodeRoot, firstRoot } from './root.ts'

const ROUNDS = Number(process.env.ORLOP_FUZZ_ROUNDS ?? 1000)
const SEED = Number(process.env.ORLOP_SEED ?? 20261224)
const TOKENS = [...'{}[]",:\\\n\x1b=#', '\\n', '../', 'null', '-1', '1e999', '"__proto__"']
const VALUES = [null, true, -1, 0, 1.5, 2 ** 53, '', '..', '../x', 'a\nb', [], [null], {}, { 'a\nb': 1 }]

t.setTimeout(0)

const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-fuzz-')))
t.teardown(() => rm(mirror.folder, { recursive: true }))
const rootOf = word => Buffer.concat([packedImage([word.repeat(99)]), blocksOf(Array(400).keys())])
const root = rootOf('new')
const before = { root: rootOf('old'), rootHash: 'a'.repeat(64) }
await mirror.channel([
  await mirror.release({ version: '1.1.0', root, before, extensions: { nfs: blocksOf([1]) } }),
])
const read = path => readFile(join(mirror.folder, path))
const payloadOf = bytes => Buffer.from(decodeEnvelope(bytes, 'file').payload)
const envelope = await read('release/amd64/1.1.0/release.json')
const release = payloadOf(envelope)
const index = await read('release/amd64/1.1.0/root.idx')
const head = index.subarray(0, decodeRelease(release, 'file').root.index.headBytes)
const [page] = decodeHead(head, index.length, 'file').pages
const { roles } = firstRoot(mirror.rootDocument(), 'file')
// All files are read before the first test: tap ends the file when its queue runs empty during an await.
const channel = payloadOf(await read('channel/amd64/stable.json'))
const patch = await read(`release/amd64/1.1.0/${decodeRelease(release, 'file').patches.at(-1).name}`)
const texts = [0, 1].map(number => textOf(number).slice(0, 3000))
const [unfixed, fixed] = [packedImage(texts), packedImage(texts.map(rebuilt))]
const patch2 = await patchBetween(unfixed, fixed)
const sum = (list, key) => list.reduce((total, item) => total + item[key], 0)

function damageBytes(whole, random) {
  let bytes = Buffer.from(whole)
  for (let left = random.below(3); left >= 0 && bytes.length > 0; left--) {
    // The environment block and the head have their structure at the start.
    const at = random.below(Math.min(bytes.length, random.pick([100, bytes.length])))
    const kind = random.below(8)
    if (kind === 0) bytes = bytes.subarray(0, at)
    else if (kind === 1) bytes.copy(bytes, at, random.below(bytes.length))
    else if (kind < 5) bytes.write(random.pick(TOKENS), at)
    else bytes[at] ^= 1 << random.below(8)
  }
  return bytes
}

/** Damaged bytes seldom get past the JSON parser, so half of the rounds replace one value. */
function damageJson(whole, random) {
  if (random.below(2) === 0) return damageBytes(whole, random)
  const places = []
  const document = JSON.parse(whole, function (key, value) {
    if (key !== '') places.push([this, key])
    return value
  })
  const [holder, key] = random.pick(places)
  holder[key] = random.pick(VALUES)
  return Buffer.from(JSON.stringify(document))
}

/** Damaged bytes seldom get past zstd, so most rounds damage one stream before it is packed. */
function damagePatch2(whole, random) {
  if (random.below(4) === 0) return damageBytes(whole, random)
  const streams = streamsOf(whole)
  const at = random.below(streams.length)
  return patchOf(streams.with(at, damageBytes(streams[at], random)))
}

function fuzz(name, whole, damage, decode) {
  t.test(`${name} (seed ${SEED})`, { timeout: 0 }, async t => {
    decode(whole)
    const random = new Random(SEED)
    let refused = 0
    for (let round = 0; round < ROUNDS; round++) {
      const bytes = damage(whole, random)
      try {
        decode(bytes)
      } catch (error) {
        if (!(error instanceof UserError) || /\p{Cc}/u.test(error.message))
          return t.fail(`round ${round}`, { error: error.stack, input: bytes.toString('base64') })
        refused++
      }
    }
    t.ok(refused > 0, `${refused} of ${ROUNDS} refused`)
  })
}

fuzz('an envelope gives only what was signed', envelope, damageJson, bytes =>
  assert(release.equals(openEnvelope(bytes, RELEASE_TYPE, roles.release, 'file'))),
)

fuzz('a root has no role that nobody must sign', payloadOf(mirror.rootDocument()), damageJson, bytes => {
  for (const { threshold } of Object.values(decodeRoot(bytes, 'file').roles)) assert(threshold >= 1)
})

fuzz('a channel expires', channel, damageJson, bytes =>
  assert(Number.isFinite(Date.parse(decodeChannel(bytes, 'file').expires))),
)

fuzz('a release names no file outside its folder', release, damageJson, bytes => {
  const { root, boot, extensions, patches = [] } = decodeRelease(bytes, 'file')
  const files = [root, boot.vmlinuz, boot.initrd, ...patches, ...extensions.map(({ image }) => image)]
  for (const { name } of files.flatMap(file => [file, file.index ?? file.sums ?? file]))
    assert.doesNotMatch(name, /\/|^\.{0,2}$/)
})

fuzz('the head of an index adds up', head, damageBytes, bytes => {
  const { pages, blocks } = decodeHead(bytes, index.length, 'file')
  assert.deepEqual([sum(pages, 'blocks'), bytes.length + sum(pages, 'size')], [blocks, index.length])
})

fuzz(
  'a page adds up, even with a right hash',
  index.subarray(page.offset, page.offset + page.size),
  damageBytes,
  bytes => {
    const chunks = decodePage(bytes, { ...page, sha256: hash('sha256', bytes, 'buffer') }, 'file')
    assert.equal(sum(chunks, 'blocks'), page.blocks)
  },
)

fuzz('a patch reads within the slot, and stays within its memory', patch, damageBytes, bytes => {
  const decoded = decodePatch(bytes, before.root.length, 'file')
  const old = decoded.old.map(({ offset, length }) => before.root.subarray(offset, offset + length))
  assert.equal(sum(old, 'length'), sum(decoded.old, 'length'))
  assert((applyPatch(decoded, old)?.length ?? 0) <= PLAIN_BYTES_MAX)
})

// `applied` throws a RangeError for a read or a write out of bounds.
fuzz('a patch of format 2 stays within the slot, its base and the image', patch2, damagePatch2, bytes =>
  applied(bytes, unfixed, Buffer.alloc(fixed.length)),
)

const slots = { order: ['a', 'b'], a: { tries: 3, good: true }, b: { tries: 0, good: false } }
fuzz(
  'an environment block can always be repaired',
  encodeState(slots, new Map([['x', 'y']])),
  damageBytes,
  bytes => {
    try {
      const { state, environment } = readOrRepair(bytes, 'a')
      assert.deepEqual(decodeState(encodeState(state, environment)), state)
    } catch (error) {
      assert.fail(`not repaired: ${error.stack}`)
    }
    decodeState(bytes)
  },
)
