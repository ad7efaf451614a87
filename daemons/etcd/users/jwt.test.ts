import { createHmac, generateKeyPairSync, type KeyPairKeyObjectResult, webcrypto } from 'node:crypto'
import t from 'tap'
import { Jwt } from './jwt.ts'
import { type KeyFiles, makeSigner } from './signer.ts'
import { parseAuthToken } from './token-settings.ts'

const ANN = { user: 'ann', authRevision: 3 }
const SECRET: KeyFiles = { publicKey: undefined, privateKey: Buffer.from('secret') }
const rsa = generateKeyPairSync('rsa', { modulusLength: 1280 })
const curve = (namedCurve: string) => generateKeyPairSync('ec', { namedCurve })

function filesOf({ publicKey, privateKey }: KeyPairKeyObjectResult): KeyFiles {
  return {
    publicKey: Buffer.from(publicKey.export({ type: 'spki', format: 'pem' })),
    privateKey: Buffer.from(privateKey.export({ type: 'pkcs8', format: 'pem' })),
  }
}

function signedBy(secret: Buffer, alg: string, claims: unknown): string {
  const signed = [{ alg }, claims]
    .map(part => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`
}

t.test('a token is, byte for byte, the one that the original made', async t => {
  const original =
    'eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJleHAiOjE3OTgzNzUzMjEsInJldmlzaW9uIjozLCJ1c2VybmFtZSI6InJvb3QifQ.MQnYeHsKoe0Fs_FOVQVDDeWpbH34yefE1nVczN-1XKM'
  const jwt = new Jwt(makeSigner('HS256', SECRET), 60_000)
  const root = { user: 'root', authRevision: 3 }
  t.equal(jwt.issue(root, 1_798_375_261_500), original)
  t.strictSame(jwt.read(original, 1_798_375_320_999), root)
  t.equal(jwt.read(original, 1_798_375_321_000), undefined, 'it expires although it is remembered')
})

t.test('Web Crypto verifies the signatures of each family, and so does the public key alone', async t => {
  const cases = [
    ['RS256', rsa, { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' }],
    ['PS512', rsa, { name: 'RSA-PSS', hash: 'SHA-512', saltLength: 64 }],
    ['ES256', curve('P-256'), { name: 'ECDSA', hash: 'SHA-256', namedCurve: 'P-256' }],
    ['ES384', curve('P-384'), { name: 'ECDSA', hash: 'SHA-384', namedCurve: 'P-384' }],
    ['ES512', curve('P-521'), { name: 'ECDSA', hash: 'SHA-512', namedCurve: 'P-521' }],
    ['EdDSA', generateKeyPairSync('ed25519'), { name: 'Ed25519' }],
  ] as const
  for (const [method, pair, algorithm] of cases) {
    const token = new Jwt(makeSigner(method, filesOf(pair)), 5000).issue(ANN, 0)!
    const dot = token.lastIndexOf('.')
    const der = pair.publicKey.export({ type: 'spki', format: 'der' })
    const key = await webcrypto.subtle.importKey('spki', der, algorithm, false, ['verify'])
    const signature = Buffer.from(token.slice(dot + 1), 'base64url')
    t.equal(
      await webcrypto.subtle.verify(algorithm, key, signature, Buffer.from(token.slice(0, dot))),
      true,
      method,
    )
    const reader = new Jwt(makeSigner(method, { ...filesOf(pair), privateKey: undefined }), 5000)
    t.strictSame(
      [reader.read(token, 0), reader.read(token.slice(0, -4), 0), reader.issue(ANN, 0)],
      [ANN, undefined, undefined],
    )
  }
})

t.test('a token cannot choose its method, and needs all claims', async t => {
  const claims = { username: 'ann', revision: 3, exp: 10 }
  const files = filesOf(rsa)
  const byRsa = new Jwt(makeSigner('RS256', files), 5000)
  t.equal(byRsa.read(signedBy(files.publicKey!, 'HS256', claims), 0), undefined)
  t.equal(byRsa.read(signedBy(files.publicKey!, 'none', claims).replace(/[^.]*$/, ''), 0), undefined)

  const read = (given: unknown, alg = 'HS256') =>
    new Jwt(makeSigner('HS256', SECRET), 5000).read(signedBy(SECRET.privateKey!, alg, given), 0)
  t.strictSame(read(claims), ANN)
  t.equal(read(claims, 'none'), undefined)
  t.equal(read(null), undefined)
  for (const odd of [{ username: '' }, { revision: '3' }, { revision: -1 }, { exp: undefined }, { nbf: 5 }])
    t.equal(read({ ...claims, ...odd }), undefined, JSON.stringify(odd))
})

t.test('wrong settings and keys get a line that says what to do', async t => {
  t.strictSame(parseAuthToken('simple'), { type: 'simple' })
  t.strictSame(parseAuthToken('jwt,priv-key=a=b,sign-method=ES256,color=red'), {
    type: 'jwt',
    method: 'ES256',
    publicKeyFile: '',
    privateKeyFile: 'a=b',
    ttlMs: 300_000,
    unknown: ['color'],
  })
  t.throws(() => parseAuthToken('basic'), /must be simple, or like jwt,/)
  t.throws(() => parseAuthToken('jwt,priv-key=a,sign-method=none'), /needs a sign-method/)
  t.throws(() => parseAuthToken('jwt,sign-method=RS256'), /needs priv-key=FILE, or pub-key/)
  t.throws(() => parseAuthToken('jwt,sign-method=HS256,pub-key=a'), /with the secret for HS256/)
  t.throws(() => parseAuthToken('jwt,sign-method=RS256,pub-key=a,ttl=10'), /needs a ttl of 1s or more/)
  t.throws(() => parseAuthToken('jwt,ttl=1s,ttl=2s'), /has the option ttl twice/)
  const [one, other] = [filesOf(curve('P-256')), filesOf(curve('P-256'))]
  t.throws(() => makeSigner('ES256', { ...one, publicKey: other.publicKey }), /are not a pair/)
  t.throws(() => makeSigner('ES384', one), /needs a key of type secp384r1, not prime256v1/)
  t.throws(() => makeSigner('RS256', SECRET), /priv-key must hold a key in PEM format/)
  t.throws(() => makeSigner('HS256', { ...SECRET, privateKey: Buffer.alloc(0) }), /priv-key is empty/)
})
