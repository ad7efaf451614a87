// The forms that cloud-init allows for a key, and what Proxmox writes.

import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { proxmoxUserData } from '../../../test/lib/proxmox.ts'
import { platformPlan, withOemKeys } from '../metadata/platform.ts'
import { describeStep } from '../plan/describe.ts'
import { mergePlans } from '../plan/merge.ts'
import { compileCloudConfig } from './compile.ts'
import { sha512crypt } from './crypt.ts'
import { CORE_GROUPS } from './people.ts'
import { renderFindings } from './render.ts'

const KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGG5VSpRJdSYPaTvaDeLdEEkwz7LhSHo8mSAlAOJ4xOa'
const HASH = '$5$Lp1GRzeV$0.Zc3eJ9S7mZ/9pQ0VxV1n2b3c4d5e6f7g8h9i0j1k2'
const MACHINE = { name: 'web', keys: [`${KEY} me`], cards: [] }
const ADMIN = 'docker,fleet,sudo,systemd-journal,adm'

function read(text: string) {
  const compiled = compileCloudConfig(`#cloud-config\n${text}`, { substitutes: {} })
  const { steps } = compiled.plan
  const file = path => steps.find(step => step.path === path)
  return {
    ...compiled,
    steps: steps.map(describeStep),
    findings: renderFindings(compiled.findings),
    notes: renderFindings(compiled.notes ?? []),
    file,
    text: path => Buffer.from(file(path).content.bytes).toString(),
    hash: name => steps.find(step => step.kind === 'user' && step.name === name).passwordHash,
  }
}

t.test('what Proxmox writes', async t => {
  const plain = read(proxmoxUserData(MACHINE))
  t.strictSame(plain.findings, [])
  t.strictSame(plain.steps.slice(0, 2), ['hostname web', '1 key of core in set coreos-cloudinit'])
  t.equal(
    plain.text('/etc/hosts'),
    `${readFileSync('image/overlay/etc/hosts')}127.0.0.1 web.lab.example web\n`,
  )
  t.strictSame(plain.notes, [
    'line 12:1: info: "package_upgrade" is ignored: the system is updated as a whole',
  ])
  t.equal(read(proxmoxUserData({ ...MACHINE, password: HASH })).hash('core'), HASH)

  const named = read(proxmoxUserData({ ...MACHINE, user: 'ann', password: HASH }))
  t.strictSame(named.findings, [])
  t.strictSame(named.steps.slice(1, 5), [
    `user ann in ${ADMIN}, with a password`,
    '1 key of core in set coreos-cloudinit',
    '1 key of ann in set coreos-cloudinit',
    'file /etc/sudoers.d/cloud-config-ann 0440, 34 bytes',
  ])
  t.equal(named.text('/etc/sudoers.d/cloud-config-ann'), '"ann" ALL=(ALL:ALL) NOPASSWD: ALL\n')
  const { users } = JSON.parse(readFileSync('image/accounts.json', 'utf8'))
  t.strictSame(CORE_GROUPS, users.find(({ name }) => name === 'core').groups)

  const root = read(proxmoxUserData({ ...MACHINE, user: 'root', password: HASH }))
  t.strictSame([root.findings, root.notes.length, root.hash('root')], [[], 1, HASH])
  t.ok(root.steps.includes('1 key of root in set coreos-cloudinit'))

  const odd = read(proxmoxUserData({ ...MACHINE, user: 'a b', keys: [`${KEY} laptop: work`] }))
  t.strictSame(odd.findings, ["line 6:7: warning: invalid user name 'a b' is ignored; log in as core"])
  t.strictSame(odd.plan.steps[1].keys, [`${KEY} laptop: work`], 'a colon in a comment')
})

t.test('the user data of docs/proxmox.md', async t => {
  const [, text] = /```yaml\n(.*?)```/s.exec(readFileSync('docs/proxmox.md', 'utf8'))
  const options = { substitutes: { private_ipv4: '192.168.1.52' }, tellMissing: true }
  const { plan, findings, notes } = compileCloudConfig(text, options)
  t.strictSame([findings, notes], [[], []])
  const settings = plan.steps.flatMap(({ dropIns = [] }) => dropIns.map(({ content }) => content)).join()
  const [, peer] = /ETCD_INITIAL_ADVERTISE_PEER_URLS=(.*)"/.exec(settings)
  t.match(settings, `,core-2=${peer},`, 'the second machine is in the list of members')
  t.strictSame(plan.steps.slice(-2).map(describeStep), ['start etcd2.service', 'start fleet.service'])
})

t.test('each form of a key gives the same plan', async t => {
  const cases: [plan: string[], ...forms: string[]][] = [
    [
      ['user a', 'user b'],
      'users: a, default,b',
      'users: [default, a, {name: b}]',
      'users: [[a, b]]',
      'users: ["a,b"]',
      'users: {a: true, default: true, c: false, b: {}}',
    ],
    [
      ['group wheel', 'user a in sudo,wheel'],
      'users: [{name: a, groups: "sudo, wheel"}]',
      'users: [{name: a, groups: [sudo, wheel]}]',
      'users: [{name: a, groups: ["sudo,wheel"]}]',
      'users: {a: {groups: {sudo: null, wheel: null}}}',
      'users: {name: a, groups: "sudo,wheel"}',
    ],
    [['user a (1500) in wheel'], 'users: [{name: a, uid: "1500", groups: wheel, create_groups: false}]'],
    [['user a', 'user b in a'], 'users: [a, {name: b, groups: a}]'],
    [
      ['1 key of core in set coreos-cloudinit'],
      `ssh_authorized_keys: ${KEY}`,
      `ssh-authorized-keys: |\n ${KEY}\n`,
    ],
    [
      ['hostname a'],
      'fqdn: a.example.',
      'fqdn: a.one.example two.example',
      'hostname: a\nfqdn: b.example\nprefer_fqdn_over_hostname: false',
      'hostname: a\nmanage_etc_hosts: False\npreserve_hostname: no\npackage_upgrade: false\ndisable_root: true',
    ],
    [['hostname b.example'], 'hostname: a\nfqdn: b.example\nprefer_fqdn_over_hostname: true'],
    [[], 'hostname: a\npreserve_hostname: true'],
    [
      ['hostname a', 'file /etc/hosts 0644, 73 bytes'],
      ...['true', 'Yes', 'template'].map(word => `hostname: a\nmanage_etc_hosts: ${word}`),
    ],
    [
      ['file /a 0600, 2 bytes'],
      'write_files: [{path: /a, content: hi, encoding: text/plain, permissions: "0o600", defer: true}]',
      'write_files: [{path: /a, content: !!binary aGk=, permissions: 0600, append: false}]',
      `write_files: [{path: /a, permissions: "600", encoding: gzip, content: !!binary ${gzipSync('hi').toString('base64')}}]`,
    ],
    [
      ['file /a 0644, 1 byte + 2 bytes'],
      'write_files: [{path: /a, content: a}, {path: /a, content: bc, append: true}]',
    ],
    [
      ['hostname a', 'file /etc/hosts 0644, 12 bytes', 'file /etc/hosts, 1 byte'],
      'write_files: [{path: /etc/hosts, content: x, append: yes}]\nhostname: a\nmanage_etc_hosts: localhost',
    ],
  ]
  for (const [plan, ...forms] of cases)
    for (const form of forms) {
      const { steps, findings, notes } = read(form)
      t.strictSame([steps, findings, notes], [plan, [], []], form)
    }
})

t.test('texts that are split share a limit', async t => {
  const many = `"${'adm,'.repeat(6000)}"`
  t.strictSame(read(`users: [{name: a, groups: ${many}}]`).findings, [])
  t.strictSame(read(`users:\n- {name: a, groups: ${many}}\n- {name: b, groups: ${many}}`).findings, [
    'line 4:21: error: more than 10000 names and lines within texts: write lists',
  ])
})

t.test('sudo', async t => {
  const rules = value => read(`users: [{name: a, sudo: ${value}}]`).text('/etc/sudoers.d/cloud-config-a')
  t.equal(rules('"ALL=(ALL) NOPASSWD:ALL"'), '"a" ALL=(ALL) NOPASSWD:ALL\n')
  t.equal(rules('["ALL=/bin/a, /bin/b", "ALL=(b) ALL"]'), '"a" ALL=/bin/a, /bin/b\n"a" ALL=(b) ALL\n')
  for (const none of ['false', 'null', 'true', '"ALL=ALL\\nb ALL=ALL"']) t.equal(rules(none), '', none)
  t.equal(read('user: {name: a, sudo: false}').text('/etc/sudoers.d/cloud-config-a'), '')
})

t.test('passwords', async t => {
  // Both are what `openssl passwd -6 -salt saltstring` prints.
  t.equal(
    sha512crypt('Hello world!', 'saltstring'),
    '$6$saltstring$svn8UoSVapNtMuq1ukKS4tPQd8iKwSMHWjl/O817G3uBnIFNjnQJuesI68u4OTLiBFdcbYEdFCoEOfaS35inz1',
  )
  t.equal(
    sha512crypt('pä'.repeat(40), 'saltstring'),
    '$6$saltstring$CWPUua6Se/22NmP8FU20D3ZK40WB9cG/sh6e00V0j4Gv/TYsnDQ5l3Zdyilsjpov52XAgOK.cNtsF2.VnGR.2/',
  )
  const hash = read('password: thirteenchars').hash('core')
  t.equal(hash, sha512crypt('thirteenchars', hash.split('$')[2]))
  for (const form of [
    'chpasswd: {list: "core:thirteenchars\\n"}',
    'chpasswd: {list: ["core:thirteenchars"]}',
    'chpasswd: {users: [{name: core, password: thirteenchars, type: text}]}',
    'users: [{name: core, plain_text_passwd: thirteenchars, lock_passwd: false}]',
    `user: {hashed_passwd: "${hash}"}`,
  ])
    t.equal(read(form).hash('core'), hash, form)
  t.equal(read(`users: [{name: a, passwd: "${HASH}", lock_passwd: true}]`).hash('a'), `!${HASH}`)
})

t.test('an invalid value of these keys costs no SSH key, and no message shows a password', async t => {
  for (const form of [
    `password: ${'secret'.repeat(50)}`,
    'password: "secret\\nsecret"',
    'password: [secret]',
    'password: !secret',
    'password: RANDOM',
    'chpasswd: {list: secret}',
    'chpasswd: {list: "nobody:secret"}',
    'chpasswd: {users: [{name: core, password: secret}]}',
    'users: [{name: a, hashed_passwd: secret}]',
    'users: [{name: a, uid: -1}]',
    'users: [a b]',
    'fqdn: "-"',
    `fqdn: a.${'b'.repeat(70)}\nprefer_fqdn_over_hostname: true`,
  ]) {
    const { findings } = read(form)
    t.match(findings.join('\n'), /^line \d+:\d+: warning: [^\n]*$/, form.slice(0, 60))
    t.notMatch(findings.join(), /secret/)
  }
  t.strictSame(read('password: *secret').findings, [
    'line 2:11: error: a password that begins with * or ! needs quotes',
  ])
})

t.test('beside the platform and the OEM', async t => {
  const part = (source, text) => ({ ...read(text), found: { source } })
  const name = { kind: 'hostname', name: 'given', origin: { path: '', line: 0, column: 0 } } as const
  const plan = (...parts) =>
    mergePlans([platformPlan([name], parts, 'coreos-cloudinit'), ...withOemKeys(parts).map(one => one.plan)])
  const keys = (...parts) => plan(...parts).steps.flatMap(step => (step.kind === 'keys' ? [step.keys] : []))
  const keyless = proxmoxUserData({ ...MACHINE, keys: [] })
  const oem = part('OEM', `ssh_authorized_keys: [${KEY} oem]`)
  t.strictSame(keys(part('NoCloud', keyless)), [[]], 'the last key is removed in Proxmox')
  t.strictSame(keys(part('flag', keyless)), [], 'a file that is applied by hand removes none')
  t.strictSame(keys(part('NoCloud', 'coreos: {fleet: {metadata: a=b}}')), [], 'nor does a snippet')
  t.strictSame(keys(oem, part('NoCloud', keyless)), [[`${KEY} oem`]])
  t.strictSame(keys(oem, part('NoCloud', proxmoxUserData(MACHINE))), [[`${KEY} oem`, `${KEY} me`]])
  t.strictSame(keys(oem, part('Vagrant', proxmoxUserData(MACHINE))), [[`${KEY} me`]])
  t.strictSame(plan(part('NoCloud', 'preserve_hostname: true')).steps, [])
  t.strictSame(plan(part('NoCloud', 'preserve_hostname: false')).steps, [name])
})
