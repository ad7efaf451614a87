// The states that TLS files pass through while they are renewed.

import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { chmodSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { type TestCertificate, testCertificate } from '../../../../test/lib/tls/certificates.ts'
import { Renewal } from './renewal.ts'

const NOBODY = 65_534
const [OLD, NEW] = [testCertificate('old'), testCertificate('new')]

/** The files lie behind a link, as certbot and Kubernetes keep them. */
function follow(t: Test) {
  const root = mkdtempSync(join(tmpdir(), 'orlop-renewal-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  chmodSync(root, 0o755)
  const link = (name: string, files: TestCertificate): void => {
    mkdirSync(join(root, name))
    for (const [kind, text] of Object.entries(files)) writeFileSync(join(root, name, kind), text)
    symlinkSync(name, join(root, 'next'))
    renameSync(join(root, 'next'), join(root, 'live'))
  }
  link('first', OLD)
  const paths = { cert: `${root}/live/cert`, key: `${root}/live/key`, ca: `${root}/live/ca` }
  const state = { used: OLD, lines: [] as string[] }
  const renewal = new Renewal({
    paths,
    current: OLD,
    changed: ({ cert, key, ca }) => {
      state.used = { cert: String(cert), key: String(key), ca: String(ca) }
    },
    log: line => state.lines.push(line.replaceAll(`${root}/live/`, '')),
  })
  renewal.close()
  /** Looks twice, and returns the new lines. Root may read anything, so it looks as another user. */
  const look = (): string[] => {
    const user = process.geteuid!()
    process.seteuid!(user === 0 ? NOBODY : user)
    try {
      renewal.look()
      renewal.look()
    } finally {
      process.seteuid!(user)
    }
    return state.lines.splice(0)
  }
  return { root, paths, state, link, look }
}

const refusal = (why: string): string[] => [
  `the TLS setup of cert has changed and cannot be used: ${why} (the old files stay in use)`,
]
const taken = (...names: string[]): string[] => [
  `the TLS setup of cert has changed and is used from now on (new: ${names.join(', ')})`,
]
const DENIED = 'permission denied; let the user of this program read it and enter its folders'

t.test('a pair that is replaced step by step', async t => {
  const { paths, state, look } = follow(t)
  t.strictSame(look(), [], 'unchanged files are not mentioned')
  rmSync(paths.cert)
  t.strictSame(look(), refusal('open cert: no such file or directory'))
  writeFileSync(paths.cert, NEW.cert.slice(0, 200))
  t.strictSame(look(), refusal('cert holds no certificate in PEM'))
  writeFileSync(paths.cert, NEW.cert)
  const { privateKey } = generateKeyPairSync('ed25519')
  writeFileSync(paths.key, privateKey.export({ type: 'pkcs8', format: 'pem' }))
  t.strictSame(look(), refusal('the key of key does not match the certificate cert'), 'a key of another type')
  writeFileSync(paths.key, OLD.key)
  t.strictSame(look(), [], 'the same problem is logged once')
  writeFileSync(paths.key, NEW.key)
  chmodSync(paths.key, 0)
  t.strictSame(look(), refusal(`open key: ${DENIED}`))
  t.strictSame(state.used, OLD)
  chmodSync(paths.key, 0o644)
  t.strictSame(look(), taken('cert', 'key'))
  t.strictSame(state.used, NEW)
})

t.test('a folder that cannot be entered for a while', async t => {
  const { root, state, look } = follow(t)
  for (const time of ['first', 'second']) {
    chmodSync(join(root, 'first'), 0)
    t.strictSame(look(), refusal(`open cert: ${DENIED}`), `the ${time} time`)
    chmodSync(join(root, 'first'), 0o755)
    t.strictSame(look(), ['the TLS setup of cert can be used again'])
  }
  t.equal(state.used, OLD)
})

t.test('a link that is swapped before the first look', async t => {
  const { state, link, look } = follow(t)
  link('second', NEW)
  t.strictSame(look(), taken('cert', 'key'))
  t.strictSame(state.used, NEW)
})

t.test('a bundle of authorities that is half written', async t => {
  const { paths, state, look } = follow(t)
  const bundle = testCertificate('next authority', { isUnsigned: true }).cert + OLD.ca
  writeFileSync(paths.ca, bundle.slice(0, -100))
  t.strictSame(look(), refusal('ca ends inside a PEM block'))
  writeFileSync(paths.ca, bundle)
  t.strictSame(look(), taken('ca'))
  t.equal(state.used.ca, bundle)
})

t.test('a pipe is not read again', async t => {
  const { paths, look } = follow(t)
  rmSync(paths.key)
  execFileSync('mkfifo', [paths.key])
  t.strictSame(look(), [])
})
