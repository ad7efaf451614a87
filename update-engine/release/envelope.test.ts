import { createPrivateKey, createPublicKey, generateKeyPairSync, sign } from 'node:crypto'
import t from 'tap'
import { encodeEnvelope, keyIdOf, openEnvelope, signedBytes } from './envelope.ts'
import { decodeRelease, RELEASE_TYPE } from './release.ts'
import { firstRoot, nextRoot, ROOT_TYPE } from './root.ts'

/** A key of which only the seed is given, as DER wants it. */
function keyOfSeed(seed) {
  const der = Buffer.concat([Buffer.from('302e020100300506032b657004220420', 'hex'), seed])
  return createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })
}

const KEY = keyOfSeed(Buffer.from(Array.from({ length: 32 }, (_, index) => index)))
const KEY_ID = 'a050837d85070582ccf7394b0988847cc312cb88259b894899f6f239cf1791a5'
const PAYLOAD = Buffer.from('{"type":"release","version":"1.2.3"}')

function makeKey() {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519')
  return { privateKey, publicKey, id: keyIdOf(publicKey) }
}

function seal(payloadType, payload, keys) {
  const signed = signedBytes(payloadType, payload)
  const signatures = keys.map(({ id, privateKey }) => ({ keyid: id, sig: sign(null, signed, privateKey) }))
  return Buffer.from(encodeEnvelope({ payloadType, payload, signatures }))
}

const roleOf = (keys, threshold) => ({ keys: new Map(keys.map(key => [key.id, key.publicKey])), threshold })

t.test('bytes, id and signature of the specification', async t => {
  t.equal(keyIdOf(createPublicKey(KEY)), KEY_ID)
  const signed = signedBytes(RELEASE_TYPE, PAYLOAD)
  t.equal(
    Buffer.from(signed).toString(),
    'DSSEv1 34 application/vnd.orlop.release+json 36 {"type":"release","version":"1.2.3"}',
  )
  const sig = sign(null, signed, KEY).toString('base64')
  t.equal(sig, 'wNBNGoWOqHbt2O6Dg/PmU2L22Mdd+eyEuz8FdPhRc92iahhWwKSdH0fcvVwjoPJHgL2FKHhDmQOK+1/CPW6kAw==')
})

t.test('who has signed', async t => {
  const [a, b, stranger] = [makeKey(), makeKey(), makeKey()]
  const open = (keys, threshold, change = text => text, type = RELEASE_TYPE) =>
    openEnvelope(
      Buffer.from(change(seal(RELEASE_TYPE, PAYLOAD, keys).toString())),
      type,
      roleOf([a, b], threshold),
      'release.json',
    )
  t.strictSame(open([a], 1), PAYLOAD)
  t.strictSame(open([stranger, a, b], 2), PAYLOAD)
  const one = /^release.json has 1 of the 2 required signatures$/
  t.throws(() => open([a], 2), { message: one })
  t.throws(() => open([a, a], 2), { message: one }, 'one key twice is one')
  t.throws(() => open([a, stranger], 2), { message: one })
  t.throws(() => open([], 1), { message: /has 0 of the 1 required/ })
  t.throws(() => open([a], 1, undefined, ROOT_TYPE), {
    message: /is of type .*release\+json, not .*root\+json/,
  })
  const otherPayload = Buffer.from('{"type":"release","version":"6.6.6"}').toString('base64')
  const changed = text => text.replace(PAYLOAD.toString('base64'), otherPayload)
  t.throws(() => open([a], 1, changed), { message: /has 0 of the 1 required/ })
  t.throws(() => open([a], 1, text => text.slice(0, -9)), { message: /^release.json is not valid JSON/ })
  t.throws(() => open([a], 1, text => text.replace('{', '{"payloadType":"x",')), {
    message: /"payloadType" twice/,
  })
  t.throws(() => open([a], 1, text => text.replace('{', '{"\\u0070ayload":"",')), { message: /twice/ })
  t.throws(() => open([a], 1, text => text + ' '.repeat(300_000)), { message: /the limit is 262144/ })
  t.throws(() => open([a], 1, () => '['.repeat(17)), { message: /deeper than 16/ })
})

function rootOf(version, { root, release = root, channel = root, threshold = 1, ...more }) {
  const all = new Map([...root, ...release, ...channel].map(key => [key.id, key]))
  const role = (keys, count = 1) => ({ keyids: keys.map(({ id }) => id), threshold: count })
  const spki = ({ publicKey }) => publicKey.export({ type: 'spki', format: 'der' }).toString('base64')
  return Buffer.from(
    JSON.stringify({
      type: 'root',
      version,
      expires: '2030-01-01T00:00:00Z',
      keys: Object.fromEntries([...all].map(([id, key]) => [id, { alg: 'ed25519', spki: spki(key) }])),
      roles: { root: role(root, threshold), release: role(release), channel: role(channel) },
      ...more,
    }),
  )
}

t.test('roots follow one another', async t => {
  const [a, b, c, d] = [makeKey(), makeKey(), makeKey(), makeKey()]
  const first = firstRoot(seal(ROOT_TYPE, rootOf(1, { root: [a, b], threshold: 2 }), [a, b]), 'root 1')
  t.match(first, { version: 1, isForDevelopment: false })
  t.throws(() => firstRoot(seal(ROOT_TYPE, rootOf(1, { root: [a, b], threshold: 2 }), [a]), 'root 1'), {
    message: /has 1 of the 2 required/,
  })
  const next = (version, keys, signers) =>
    nextRoot(first, seal(ROOT_TYPE, rootOf(version, { root: keys, threshold: 2 }), signers), 'root 2')
  t.equal(next(2, [b, c], [a, b, c]).version, 2, 'enough of the old, enough of the new')
  t.throws(() => next(3, [b, c], [a, b, c]), { message: 'root 2 has version 3; expected 2' })
  t.throws(() => next(1, [a, b], [a, b]), { message: /has version 1/ })
  t.throws(
    () => next(2, [c, d], [c, d]),
    { message: /has 0 of the 2 required signatures$/ },
    'nobody of the old',
  )
  t.throws(() => next(2, [c, d], [a, b]), { message: /has 0 of the 2 required signatures by its own keys/ })
  t.throws(() => next(2, [c, d], [a, b, c]), { message: /has 1 of the 2 required signatures by its own/ })
  t.throws(() => firstRoot(seal(ROOT_TYPE, rootOf(1, { root: [a], threshold: 2 }), [a]), 'root 1'), {
    message: /roles: root: threshold must be a whole number from 1 to 1/,
  })
  const swapped = JSON.parse(rootOf(1, { root: [a] }).toString())
  swapped.keys = { [b.id]: Object.values(swapped.keys)[0] }
  t.throws(() => firstRoot(seal(ROOT_TYPE, Buffer.from(JSON.stringify(swapped)), [a]), 'root 1'), {
    message: new RegExp(`key ${b.id} has the id ${a.id}`),
  })
})

t.test('a release document names what is wrong in it', async t => {
  const good = {
    type: 'release',
    product: '0f6b6c1e-5a3d-4a55-9c0a-2f6f1f0f7a11',
    arch: 'amd64',
    version: '1.5.0',
    rollbackIndex: 8,
    created: '2026-12-18T00:00:00Z',
    bootInterface: 1,
    words: ['console=tty0', 'panic=5'],
    root: {
      name: 'root.img',
      size: 8192,
      verity: { rootHash: 'a'.repeat(64), salt: 'b'.repeat(64), dataBlocks: 2 },
      index: { name: 'root.idx', size: 100, headBytes: 20, headSha256: 'c'.repeat(64) },
    },
    boot: {
      vmlinuz: { name: 'vmlinuz', size: 1, sha256: 'd'.repeat(64) },
      initrd: { name: 'initrd', size: 1, sha256: 'e'.repeat(64) },
    },
  }
  const read = change => {
    const copy = structuredClone(good)
    change(copy)
    return decodeRelease(Buffer.from(JSON.stringify(copy)), 'release 1.5.0')
  }
  t.match(
    read(() => {}),
    { ...good, notes: '' },
  )
  t.match(
    read(copy => Object.assign(copy, { firmware: [1] })),
    good,
    'what later releases say more is passed over',
  )
  const { verity } = good.root
  const tree = { type: 'extension', name: 'tree', version: '1.5.0', arch: 'amd64', summary: 'x', verity }
  const extension = { ...tree, units: [], packages: [] }
  const one = { extension, image: good.root }
  t.strictSame(read(copy => Object.assign(copy, { extensions: [one] })).extensions, [one])
  for (const [change, message] of [
    [copy => delete copy.version, 'release 1.5.0: version is missing: it must be a version'],
    [copy => (copy.words = ['orlop.slot=a']), /words\[0\] must be a kernel parameter/],
    [copy => (copy.words = ['a"b']), /words\[0\]/],
    [copy => (copy.words = ['a b']), /words\[0\]/],
    [copy => (copy.words = ['$x']), /words\[0\]/],
    [copy => (copy.root.name = '../x'), 'release 1.5.0: root: name must be the name of a file'],
    [copy => (copy.root.name = '..'), /root: name/],
    [copy => (copy.root.size = 4096), 'release 1.5.0: root.size does not equal 2 blocks'],
    [copy => (copy.boot.initrd.size = 1.5), /boot: initrd: size must be a whole number/],
    [copy => (copy.extensions = [1]), 'release 1.5.0: extensions[0] must be an object'],
    [copy => (copy.extensions = [one, one]), 'release 1.5.0: an extension is named twice'],
    [
      copy => (copy.extensions = [{ ...one, extension: { ...extension, version: '1.4.0' } }]),
      /extensions\[0\]: extension tree does not belong to version 1\.5\.0/,
    ],
    [copy => (copy.boot = []), 'release 1.5.0: boot must be an object'],
    [copy => (copy.type = 'channel'), /type must be "release"/],
  ])
    t.throws(() => read(change), { message })
})

t.test('whatever comes, the answer is a line for people', async t => {
  const key = makeKey()
  const whole = seal(ROOT_TYPE, rootOf(1, { root: [key] }), [key])
  let seed = 20_261_218
  const random = below => {
    seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0
    return seed % below
  }
  let refused = 0
  for (let round = 0; round < 3000; round++) {
    const bytes = Buffer.from(whole)
    for (let change = random(4); change >= 0; change--) {
      const at = random(bytes.length)
      if (random(3) === 0) bytes.copy(bytes, at, random(bytes.length))
      else bytes[at] = random(2) === 0 ? random(256) : '{}[]",:\\0e'.charCodeAt(random(10))
    }
    const cut = bytes.subarray(0, random(5) === 0 ? random(bytes.length) : bytes.length)
    try {
      firstRoot(cut, 'root.json')
    } catch (error) {
      if (error.name !== 'UserError') t.fail(`${error.stack}\n${cut.toString('base64')}`)
      refused++
    }
  }
  t.ok(refused > 2900, `${refused} of 3000 refused`)
})
