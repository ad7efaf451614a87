import { randomBytes, X509Certificate } from 'node:crypto'
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { enums, LiteralDataPacket, PacketList, PublicKeyPacket, SignaturePacket } from 'openpgp'
import t from 'tap'
import { encodeSlotConfig } from '../../update-engine/slots/slotcfg.ts'
import { Passphrases } from '../release/host/passphrase.ts'
import { makeOwner, readOwner } from './host/keys.ts'
import { signSlot } from './host/slot.ts'
import { openPgpKey, openPgpSignature } from './openpgp.ts'
import { authenticodeHash, signProgram } from './program.ts'
import { encodeVariable } from './variable.ts'

const passphrases = new Passphrases({ text: 'correct horse battery', source: 'the test' }, undefined)
const work = await mkdtemp(join(tmpdir(), 'orlop-owner-'))
t.teardown(() => rm(work, { recursive: true }))
const folder = join(work, 'keys')
await makeOwner(folder, 'Harbour', passphrases)
const owner = await readOwner(folder, passphrases)

t.test('keys', async t => {
  const certificate = new X509Certificate(await readFile(join(folder, 'db.crt')))
  t.equal(certificate.subject, 'CN=Harbour db')
  t.ok(certificate.verify(certificate.publicKey))
  t.ok(certificate.checkPrivateKey(owner.key))
  t.equal((await stat(join(folder, 'db.key'))).mode & 0o777, 0o600)
  t.match(await readFile(join(folder, 'PK.key'), 'utf8'), 'ENCRYPTED')
  t.strictSame([...owner.variables.keys()], ['PK', 'KEK', 'db'])

  await t.rejects(makeOwner(folder, 'Harbour', passphrases), /has a key PK already/)
  const wrong = new Passphrases({ text: 'something else', source: '--passphrase-file' }, undefined)
  await t.rejects(readOwner(folder, wrong), /the passphrase in --passphrase-file does not open/)
  await t.rejects(readOwner(work, passphrases), /has no db.key/)
  await writeFile(join(folder, 'db.crt'), await readFile(join(folder, 'KEK.crt')))
  await t.rejects(readOwner(folder, passphrases), /db.crt is not the certificate of/)
  await writeFile(join(folder, 'db.crt'), 'text')
  await t.rejects(readOwner(folder, passphrases), /db.crt is not a certificate/)
})

t.test('signatures for GRUB are those of OpenPGP', async t => {
  const read = async (bytes, packet) => (await PacketList.fromBinary(bytes, { [packet.tag]: packet }))[0]
  const key = await read(openPgpKey(owner), PublicKeyPacket)
  const signed = randomBytes(100_000)
  const bytes = openPgpSignature(signed, owner)
  t.strictSame(openPgpSignature(signed, owner), bytes, 'the same each time')
  const verify = async data => {
    const signature = await read(bytes, SignaturePacket)
    t.equal(signature.issuerKeyID.toHex(), key.getKeyID().toHex())
    const literal = new LiteralDataPacket()
    literal.setBytes(data, enums.literal.binary)
    await signature.verify(key, enums.signature.binary, literal, null)
  }
  await verify(signed)
  signed[0] ^= 1
  await t.rejects(verify(signed), /Signed digest did not match|Signature verification failed/)
})

t.test('each file of a slot has its own signature, and slot.cfg one for either slot', async t => {
  const verity = { rootHash: 'ab'.repeat(32), salt: 'cd'.repeat(32), dataBlocks: 2 }
  const [version, words] = ['1.2.3', ['quiet']]
  const content = (text: string) => ({ kind: 'bytes' as const, bytes: Buffer.from(text) })
  const signatureOf = (text: string) => openPgpSignature(Buffer.from(text), owner)
  const config = (slot: 'a' | 'b') => signatureOf(encodeSlotConfig({ slot, version, verity, words }))
  t.strictSame(
    signSlot({ version, words, root: { verity }, vmlinuz: content('kernel'), initrd: content('ram') }, owner),
    { vmlinuz: signatureOf('kernel'), initrd: signatureOf('ram'), slots: { a: config('a'), b: config('b') } },
  )
})

/** A program of two sections, the second one first in the file. */
function makeProgram() {
  const program = Buffer.alloc(0x400 + 0x300 + 3)
  randomBytes(0x303).copy(program, 0x400)
  program.writeUInt32LE(0x40, 0x3c)
  program.write('PE\0\0', 0x40, 'latin1')
  program.writeUInt16LE(2, 0x46)
  program.writeUInt16LE(240, 0x54)
  program.writeUInt16LE(0x20b, 0x58)
  program.writeUInt32LE(0x400, 0x58 + 60)
  for (const [index, [size, offset]] of [
    [0x100, 0x600],
    [0x200, 0x400],
  ].entries()) {
    program.writeUInt32LE(size, 0x58 + 240 + index * 40 + 16)
    program.writeUInt32LE(offset, 0x58 + 240 + index * 40 + 20)
  }
  return program
}

t.test('programs', t => {
  const program = makeProgram()
  const once = signProgram(program, 'it', owner)
  const twice = signProgram(once, 'it', owner)
  t.equal(once.length % 8, 0)
  t.strictSame(
    authenticodeHash(twice, 'it'),
    authenticodeHash(once, 'it'),
    'a signature is not part of what is signed',
  )
  t.strictSame(twice.subarray(0x400, once.length), once.subarray(0x400), 'the first signature stays')
  const entry = 0x58 + 112 + 32
  t.strictSame([twice.readUInt32LE(entry), twice.readUInt32LE(entry + 4)], [0x708, twice.length - 0x708])
  t.ok(once.includes(authenticodeHash(once, 'it')), 'the hash stands in the signature')
  const changed = Buffer.from(once)
  changed[0x701] ^= 1
  t.strictNotSame(
    authenticodeHash(changed, 'it'),
    authenticodeHash(once, 'it'),
    'what is behind all sections counts',
  )

  for (const wrong of [Buffer.alloc(0), Buffer.from('#!/bin/sh'), program.subarray(0, 0x60)])
    t.throws(() => signProgram(wrong, 'vmlinuz', owner), /^vmlinuz is not a UEFI program/)
  t.end()
})

t.test('variables of the firmware', t => {
  const atMs = Date.UTC(2026, 11, 23, 4, 5, 6)
  const content = { certificate: owner.certificate, ownerId: '01234567-89ab-cdef-0123-456789abcdef', atMs }
  const bytes = encodeVariable('db', content, owner)
  t.strictSame([...bytes.subarray(0, 7)], [0xea, 0x07, 12, 23, 4, 5, 6])
  const length = bytes.readUInt32LE(16)
  const list = bytes.subarray(16 + length)
  t.equal(list.subarray(0, 16).toString('hex'), 'a159c0a5e494a74a87b5ab155c2bf072')
  t.equal(list.readUInt32LE(16), list.length)
  t.equal(list.subarray(28, 44).toString('hex'), '67452301ab89efcd0123456789abcdef')
  t.strictSame(list.subarray(44), owner.certificate)
  // Firmware looks for the name of the hash at this very place, in a length of two bytes.
  const signature = bytes.subarray(40)
  t.equal(signature[1], 0x82)
  t.equal(signature.subarray(13, 22).toString('hex'), '608648016503040201')
  t.end()
})
