import { readFile } from 'node:fs/promises'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { validateCommand } from './cli/host/validate.ts'
import { upgradeNotesOf } from './upgrade-notes.ts'

const etcd = (...lines) => `#cloud-config\ncoreos:\n  etcd2:\n${lines.map(line => `    ${line}\n`).join('')}`
const mesh = (...lines) => etcd(...lines).replace('etcd2', 'mesh')

t.test('each note is found in each spelling, and only where it applies', async t => {
  const page = await readFile(new URL('../docs/upgrading.md', import.meta.url), 'utf8')
  for (const [text, expected] of [
    [etcd('name: a', 'enable-v2: false'), /^5 .*turns v2 off/],
    ['{"contents": "[Service]\\nEnvironment=ETCD_ENABLE_V2=\\"false\\""}', /^1 .*turns v2 off/],
    ['ExecStart=/usr/bin/etcd --enable-v2=false', /^1 .*turns v2 off/],
    [etcd('initial-advertise-peer-urls: http://$private_ipv4:2380'), /^4 .*Scaleway and Akamai/],
    ['etcd:\n  initial_advertise_peer_urls: http://{PRIVATE_IPV4}:2380', /^2 .*Scaleway and Akamai/],
    [mesh('secret: x'), /^3 .*Scaleway and Akamai/],
    [etcd('listen-peer-urls: http://$public_ipv4:2380'), /^4 .*Azure/],
    [etcd('tls-min-version: TLS1.3'), /^4 .*enforces/],
    [etcd('peer-cert-allowed-cn: a'), /^4 .*comma/],
    [etcd('peer-crl-file: /a'), /^4 .*refuses to start/],
    ['path: /etc/extensions/a.raw', /^1 .*sysext/],
    ['path: /etc/docker/daemon.json', /^1 .*log-driver/],
    [etcd('force-new-cluster: true'), /^4 .*acts once/],
    [etcd('enable-v2: true', '# enable-v2: false', 'listen-client-urls: http://$private_ipv4:2379')],
    [mesh('secret: x', '', 'addresses: [10.0.0.1]')],
    ['path: /etc/docker/daemon.json\ncontent: {"log-driver": "json-file"}'],
  ]) {
    const notes = upgradeNotesOf(text).map(({ line, message }) => `${line} ${message}`)
    t.equal(notes.length, expected ? 1 : 0, text)
    if (!expected) continue
    t.match(notes[0], expected)
    t.match(page, `\n## ${/"(From \w+)"/.exec(notes[0])[1]}\n`, 'the page has that heading')
  }
})

t.test('validate prints a note, and the file is still valid', async t => {
  const file = `${t.testdir({ 'user-data': gzipSync(etcd('enable-v2: false')) })}/user-data`
  const lines = []
  const parsed = { operands: [file], text: () => undefined, set: () => false }
  const context = { print: line => lines.push(line.replace(file, '')), signal: new AbortController().signal }
  t.equal(await validateCommand.run(parsed, context), 0)
  t.strictSame(lines, [
    ':4: info: if you upgrade from 7c77519a or older: this now turns v2 off; remove it, unless fleet, locksmith and the mesh use v3 (docs/upgrading.md, "From 7c77519a")',
    ': a valid cloud-config',
  ])
})
