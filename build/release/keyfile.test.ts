import { createPublicKey } from 'node:crypto'
import t from 'tap'
import { decodeKeyFile, encodeKeyFile, openKeyFile, spkiOf } from './keyfile.ts'
import { keyFromSeed, signEnvelope, signerOf } from './signing.ts'

const seed = Buffer.from(Array.from({ length: 32 }, (_, index) => index))
const key = keyFromSeed(seed)
const seal = {
  passphrase: 'five words are much better',
  salt: Buffer.alloc(32, 1),
  nonce: Buffer.alloc(12, 2),
}

t.test('the vector of signed documents', async t => {
  const payloadType = 'application/vnd.orlop.release+json'
  const payload = Buffer.from('{"type":"release","version":"1.2.3"}')
  const { signatures } = signEnvelope({ payloadType, payload }, [signerOf(key)])
  t.strictSame(
    signatures.map(({ keyid, sig }) => [keyid, Buffer.from(sig).toString('base64')]),
    [
      [
        'a050837d85070582ccf7394b0988847cc312cb88259b894899f6f239cf1791a5',
        'wNBNGoWOqHbt2O6Dg/PmU2L22Mdd+eyEuz8FdPhRc92iahhWwKSdH0fcvVwjoPJHgL2FKHhDmQOK+1/CPW6kAw==',
      ],
    ],
  )
  const other = signerOf(keyFromSeed(Buffer.alloc(32, 7)))
  const both = signEnvelope({ payloadType, payload, signatures }, [other, signerOf(key)])
  t.equal(both.signatures.length, 2, 'a key signs once, and the signature of another one stays')
})

t.test('a private key is closed by its passphrase', async t => {
  const text = encodeKeyFile('release-1', key, seal)
  t.notMatch(text, seed.toString('base64').slice(0, 20))
  t.match(JSON.parse(text), { name: 'release-1', scrypt: { N: 131_072, r: 8, p: 1 } })
  const file = decodeKeyFile(Buffer.from(text), 'release-1.key')
  const opened = openKeyFile(file, seal.passphrase, 'release-1.key')
  t.equal(spkiOf(createPublicKey(opened!)), spkiOf(createPublicKey(key)))
  t.equal(openKeyFile(file, 'five words are much worse', 'release-1.key'), undefined)
  const other = { ...file, spki: spkiOf(createPublicKey(keyFromSeed(Buffer.alloc(32, 7)))) }
  t.equal(openKeyFile(other, seal.passphrase, 'release-1.key'), undefined, 'under another public key')
})

t.test('files that are none', async t => {
  const good = JSON.parse(encodeKeyFile('release-1', key, undefined))
  const decode = (change: object) =>
    decodeKeyFile(Buffer.from(JSON.stringify({ ...good, ...change })), 'a.key')
  t.ok(openKeyFile(decode({}), '', 'a.key'))
  t.throws(() => decode({ name: '../x' }), { message: /^a\.key: name must be the name of a key/ })
  t.throws(() => decode({ spki: 'AAAA' }), { message: /^a\.key: spki is not an Ed25519 public key/ })
  t.throws(() => decode({ plain: undefined }), { message: /^a\.key: scrypt is missing|must be an object/ })
  t.throws(() => decode({ plain: undefined, scrypt: { N: 2 ** 30, r: 8, p: 1, salt: 'AAAA' } }), {
    message: /^a\.key: scrypt: N must be/,
  })
  const foreign = JSON.parse(encodeKeyFile('x', keyFromSeed(Buffer.alloc(32, 7)), undefined)).plain
  t.throws(() => openKeyFile(decode({ plain: foreign }), '', 'a.key'), {
    message: 'a.key: the private key does not match the public key of release-1',
  })
})
