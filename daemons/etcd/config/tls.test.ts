import t from 'tap'
import { readStart } from './read.ts'

const CLIENT = '--listen-client-urls=https://:1 --advertise-client-urls=https://h:1 --auto-tls'
const PEER = '--listen-peer-urls=https://:2 --peer-auto-tls'

/** `told` returns the warnings of a start, or its error. */
function told(words: string, value?: unknown): string {
  const start = readStart(words.split(' '), {}, value === undefined ? undefined : { path: 'f', value }, '')
  if (start.kind === 'end') return start.err.replace(/^error verifying flags, (.*)\. See .*\n$/, 'error: $1')
  return start.notices.map(({ text }) => text).join('\n')
}

t.test('a restriction that cannot be enforced stops the start', async t => {
  const needs = (flag: string, prefix = '') =>
    `error: ${flag} needs --${prefix}trusted-ca-file; without it nobody is asked for a certificate`
  for (const flag of ['--client-crl-file', '--client-cert-allowed-cn', '--client-cert-allowed-hostname']) {
    t.equal(told(`${CLIENT} ${flag}=x`), needs(flag))
    t.equal(told(`--listen-metrics-urls=https://:3 --auto-tls ${flag}=x`), needs(flag))
    t.equal(
      told(`${flag}=x`),
      `http://localhost:2379 has no TLS, so anybody may connect to it in spite of ${flag}`,
    )
  }
  t.equal(told(`${PEER} --peer-crl-file=x`), needs('--peer-crl-file', 'peer-'))
  const address = '--peer-skip-client-san-verification=false'
  t.equal(told(`${PEER} ${address}`), needs(address, 'peer-'))
  t.match(told(`${PEER} --peer-trusted-ca-file=ca`), /^error: --peer-trusted-ca-file cannot be enforced/)
  t.match(told('--listen-metrics-urls=https://:3'), /^error: TLS key\/cert .* url https:\/\/:3/)
})

t.test('a list without names does not allow everybody', async t => {
  for (const flag of [
    '--peer-cert-allowed-cn',
    '--client-cert-allowed-hostname',
    '--host-whitelist',
    '--cipher-suites',
  ])
    t.equal(
      told(`${flag}=,`),
      `error: ${flag} has commas, but no name; give the names, or leave the flag out`,
    )
  for (const name of ['Doe, John', ''])
    t.equal(
      told('--config-file=f', { 'peer-transport-security': { 'allowed-cn': [name] } }),
      `error: f: peer-transport-security: allowed-cn: "${name}": a name cannot be empty or have a comma`,
    )
})

t.test('halves of a pair, and suites that cannot be used', async t => {
  t.equal(
    told('--peer-client-cert-file=c'),
    'error: --peer-client-cert-file and --peer-client-key-file must both be present',
  )
  t.equal(
    told('--cipher-suites=TLS_RSA_WITH_AES_128_GCM_SHA256,TLS_AES_128_GCM_SHA256'),
    '--cipher-suites: not offered, because they are weak: TLS_RSA_WITH_AES_128_GCM_SHA256',
  )
  t.equal(
    told('--cipher-suites=TLS_AES_128_GCM_SHA256 --tls-max-version=TLS1.2'),
    'error: --cipher-suites has no suite for --tls-max-version TLS1.2',
  )
})
