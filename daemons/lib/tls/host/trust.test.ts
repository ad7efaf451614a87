import { once } from 'node:events'
import { symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { testCertificate } from '../../../../test/lib/tls/certificates.ts'
import { request } from '../../http/host/client.ts'
import { certificatesOf } from './trust.ts'

const { cert, key, ca } = testCertificate('server')
const one = testCertificate('one', { isUnsigned: true }).cert
const two = testCertificate('two', { isUnsigned: true }).cert
const DAMAGED = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'

t.test('files and folders are found where OpenSSL finds them', t => {
  const folder = t.testdir({
    'bundle.pem': `# ours\n${one}\n${two}`,
    a: { 'one.pem': one, 'README.txt': 'no certificate', deeper: { 'two.pem': two } },
    b: {},
  })
  symlinkSync('one.pem', `${folder}/a/0123abcd.0`)
  symlinkSync('../bundle.pem', `${folder}/b/bundle.pem`)
  symlinkSync('../gone.pem', `${folder}/b/gone.pem`)
  const bundle = { SSL_CERT_FILE: `${folder}/bundle.pem` }
  t.strictSame(certificatesOf({ ...bundle, SSL_CERT_DIR: `${folder}/none` }), [one.trim(), two.trim()])
  const folders = { SSL_CERT_FILE: `${folder}/none`, SSL_CERT_DIR: `${folder}/a:${folder}/b` }
  t.strictSame(
    certificatesOf(folders),
    [one, one, two].map(pem => pem.trim()),
  )
  t.end()
})

t.test('a server whose authority only the machine knows, beside a damaged file', async t => {
  const folder = t.testdir({ 'company.pem': ca, 'damaged.pem': DAMAGED })
  Object.assign(process.env, { SSL_CERT_FILE: `${folder}/none`, SSL_CERT_DIR: folder })
  const serve = async (shown: { cert: string; key: string }) => {
    const server = createServer(shown, (_request, response) => response.end('hello'))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => server.close())
    return `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
  t.equal((await request({ url: await serve({ cert, key }) })).body.toString(), 'hello')
  const refused = (options: { hosts?: string[]; isUnsigned?: boolean }, message: RegExp) =>
    serve(testCertificate('x', options)).then(url =>
      t.rejects(request({ url }), { name: 'ClientError', kind: 'untrusted', message }),
    )
  await refused({ isUnsigned: true }, /is rejected: self-signed certificate/)
  await refused({ hosts: ['other.test'] }, /is rejected: Hostname.*127\.0\.0\.1/)
  const late = testCertificate('late', { isUnsigned: true })
  const url = await serve({ cert: late.cert, key: late.key })
  await t.rejects(request({ url }), { kind: 'untrusted' })
  writeFileSync(`${folder}/late.pem`, late.cert)
  t.equal((await request({ url })).status, 200, 'an authority that is installed while the program runs')
})
