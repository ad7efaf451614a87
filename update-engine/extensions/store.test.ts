import { generateKeyPairSync, sign } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { encodeEnvelope, keyIdOf, type Role, signedBytes } from '../release/envelope.ts'
import { VERITY_BLOCK, VerityHasher } from '../slots/verity.ts'
import { checkFits, EXTENSION_TYPE, type Extension } from './document.ts'
import { encodeTrailer } from './file.ts'
import { readExtension } from './host/open.ts'
import { ExtensionStore } from './host/store.ts'
import { decodeSets, encodeSets, missingIn, NO_SETS, usedBy, withChoice, withFault, withSet } from './sets.ts'

const { publicKey, privateKey } = generateKeyPairSync('ed25519')
const ROLE: Role = { keys: new Map([[keyIdOf(publicKey), publicKey]]), threshold: 1 }

/** An extension of some blocks, in a file. */
function make(folder: string, name: string, fill = 1): { path: string; extension: Extension } {
  const data = Buffer.alloc(3 * VERITY_BLOCK, fill)
  const hasher = new VerityHasher('ab'.repeat(32))
  hasher.update(data)
  const { tree, rootHash, dataBlocks } = hasher.finish()
  const extension: Extension = {
    type: 'extension',
    name,
    version: '1.0.0',
    arch: 'amd64',
    summary: 's',
    units: [],
    packages: ['pp 1'],
    verity: { rootHash, salt: 'ab'.repeat(32), dataBlocks },
  }
  const payload = Buffer.from(JSON.stringify(extension))
  const sig = sign(null, signedBytes(EXTENSION_TYPE, payload), privateKey)
  const signatures = [{ keyid: keyIdOf(publicKey), sig }]
  const envelope = Buffer.from(encodeEnvelope({ payloadType: EXTENSION_TYPE, payload, signatures }))
  const path = join(folder, `${name}.ext`)
  writeFileSync(path, Buffer.concat([data, tree, envelope, encodeTrailer(envelope.length)]))
  return { path, extension }
}

t.test('a file is believed when it is whole and signed', async t => {
  const { path, extension } = make(t.testdir(), 'tools')
  t.strictSame(await readExtension(path, ROLE), extension)
  const stranger = generateKeyPairSync('ed25519').publicKey
  const other: Role = { keys: new Map([[keyIdOf(stranger), stranger]]), threshold: 1 }
  await t.rejects(readExtension(path, other), {
    name: 'UserError',
    message: /has 0 of the 1 required signatures/,
  })
  const bytes = readFileSync(path)
  const refuse = async (changed: Buffer, message: RegExp) => {
    writeFileSync(path, changed)
    await t.rejects(readExtension(path, ROLE), { name: 'UserError', message })
  }
  await refuse(Buffer.alloc(0), /is not an extension, or is truncated/)
  await refuse(bytes.subarray(0, -1), /is not an extension, or is truncated/)
  await refuse(bytes.subarray(VERITY_BLOCK), /size of .* does not match its document/)
  await refuse(
    Buffer.from(bytes.toString('latin1').replace('signatures', 'signaturez'), 'latin1'),
    /signatures/,
  )
  t.throws(
    () => checkFits(extension, { version: '1.0.1', arch: 'amd64' }),
    /fits version 1\.0\.0 .* runs 1\.0\.1/,
  )
  t.throws(() => checkFits(extension, { version: '1.0.0', arch: 'arm64' }), /is for amd64/)
})

t.test('a damaged file never gets into the store', async t => {
  const { path, extension } = make(t.testdir(), 'tools')
  const store = new ExtensionStore(join(dirname(path), 'store'))
  const bytes = readFileSync(path)
  bytes[VERITY_BLOCK] ^= 1
  writeFileSync(path, bytes)
  await t.rejects(store.add(path, extension), { name: 'UserError', message: /it is damaged/ })
  t.strictSame(readdirSync(store.folder), ['sets.json'])
})

t.test('a lost list is not taken for an empty one', async t => {
  const folder = t.testdir({ store: { [`${'0'.repeat(64)}.ext.partial`]: 'of an earlier release' } })
  const [one, two] = [make(folder, 'one', 1), make(folder, 'two', 2)]
  const store = new ExtensionStore(join(folder, 'store'))
  await store.add(one.path, one.extension)
  t.strictSame(await store.read(), NO_SETS, 'a power cut may come before the list names the file')
  rmSync(join(store.folder, 'sets.json'))
  const before = readdirSync(store.folder)
  await t.rejects(store.read(), /sets.json is missing, but the files of extensions are there/)
  await t.rejects(store.add(two.path, two.extension), /sets.json is missing/)
  t.strictSame(readdirSync(store.folder), before)
})

t.test('what no set uses is swept away, and a damaged copy is replaced', async t => {
  const { path, extension } = make(t.testdir(), 'tools')
  const store = new ExtensionStore(join(dirname(path), 'store'))
  await store.add(path, extension)
  const sets = withSet(NO_SETS, '1.0.0', [extension])
  await store.write(sets)
  t.strictSame(await store.read(), sets)
  truncateSync(store.pathOf(extension), 5)
  await store.add(path, extension)
  t.strictSame(readFileSync(store.pathOf(extension)), readFileSync(path))
  writeFileSync(`${store.pathOf(extension)}.0123.new`, 'cut off')
  await store.sweep(sets)
  t.strictSame(readdirSync(store.folder).sort(), [`${extension.verity.rootHash}.ext`, 'sets.json'].sort())
  await store.sweep(NO_SETS)
  t.strictSame(readdirSync(store.folder), ['sets.json'])
})

t.test('each version of the system has its own set', async t => {
  const folder = t.testdir()
  const [{ extension: one }, { extension: two }] = [make(folder, 'one', 1), make(folder, 'two', 2)]
  const first = withSet(NO_SETS, '1.0.0', [two, one])
  t.strictSame(usedBy(first, '1.0.0'), [one, two])
  t.strictSame(missingIn(first, '1.1.0'), [one, two])
  const both = withSet(first, '1.1.0', [two])
  t.strictSame(
    [usedBy(both, '1.0.0'), usedBy(both, '1.1.0'), missingIn(both, '1.1.0')],
    [[one, two], [two], []],
  )
  const faulty = withFault(both, one, 'it is damaged')
  t.strictSame(usedBy(faulty, '1.0.0'), [two])
  t.strictSame(
    usedBy(withSet(faulty, '1.0.0', [{ ...one }, two]), '1.0.0'),
    [one, two],
    'once reinstalled, it is tried again',
  )
})

t.test('a missing extension stays in the list until it is installed or removed', async t => {
  const folder = t.testdir()
  const [one, two] = ['one', 'two'].map((name, index) => make(folder, name, index).extension)
  const stored = sets => decodeSets(Buffer.from(encodeSets(sets)), 'sets.json')
  const older = withSet(NO_SETS, '1.0.0', [one])
  const sets = stored(withChoice(older, '1.1.0', [two]))
  t.strictSame(missingIn(sets, '1.1.0'), [one], 'after another one was installed')
  t.strictSame(missingIn(withChoice(sets, '1.1.0', [two], ['one']), '1.1.0'), [])
  t.strictSame(missingIn(withChoice(sets, '1.1.0', [two, one]), '1.1.0'), [])
  const waiting = stored(withChoice(withSet(older, '1.1.0', [one]), '1.0.0', [one, two]))
  t.strictSame(missingIn(waiting, '1.1.0'), [two], 'installed while the update waited')
  t.strictSame(
    usedBy(withChoice(waiting, '1.0.0', [one, two], ['one']), '1.1.0'),
    [],
    'removed while it waited',
  )
})

t.test('a start that failed speaks against the extensions of its version alone', async t => {
  const store = new ExtensionStore(t.testdir())
  t.equal(await store.suspicionOf('1.1.0'), undefined)
  writeFileSync(join(store.folder, 'suspect'), '1.1.0 containerd.service is failed\n')
  t.equal(await store.suspicionOf('1.1.0'), 'containerd.service is failed')
  t.equal(await store.suspicionOf('1.0.0'), undefined)
  await store.forgetSuspicion()
  t.equal(await store.suspicionOf('1.1.0'), undefined)
})
