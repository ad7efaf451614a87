// The mesh and flannel in user data: what is written, what is refused, and that no message shows the secret.

import { execFileSync } from 'node:child_process'
import { chmodSync } from 'node:fs'
import t from 'tap'
import { parseSettings } from '../mesh/client.ts'
import type { CloudConfigOptions } from './cloudconfig/compile.ts'
import { renderFindings } from './cloudconfig/render.ts'
import { compileConfig } from './config.ts'
import { emitPlan } from './ignition/emit.ts'
import { describeStep, stepJson } from './plan/describe.ts'
import type { Plan } from './plan/plan.ts'

const SECRET = '3f9a1c7e5b2d8046af13c5e7092b4d6f81a3c5e7f90b2d4c6e8a0f1357b9d2c4'
const FILE = '/etc/orlop/mesh.json'
const MAKE = 'make one with "meshctl secret make" or "openssl rand -hex 32"'
const ELSEWHERE: CloudConfigOptions = { substitutes: {} }
const onMachine = (private_ipv4: string, public_ipv4: string) => ({
  substitutes: { private_ipv4, public_ipv4 },
  tellMissing: true,
})

/** `more` begins in line 5. */
const mesh = (more = '', secret = SECRET) => `#cloud-config\ncoreos:\n  mesh:\n    secret: ${secret}\n${more}`
const compiled = (text: string, options = ELSEWHERE) => compileConfig(Buffer.from(text), options)
const told = (text: string, options = ELSEWHERE) => renderFindings(compiled(text, options).findings)

function textAt({ steps }: Plan, path: string): string {
  const file = steps.find(step => step.kind === 'file' && step.path === path)
  return file?.kind === 'file' && file.content?.kind === 'inline'
    ? Buffer.from(file.content.bytes).toString()
    : ''
}
const written = (text: string, options = ELSEWHERE) => JSON.parse(textAt(compiled(text, options).plan, FILE))

t.test('every key, as meshd reads it', async t => {
  const text = mesh(`    addresses: [10.0.0.1, 192.0.2.1]
    join: a.example:2382, 10.0.0.2:99
    endpoint: b.example:5000
    guard: later
    allow: 10.0.2.0/24
    ports: [5432, "6379"]
    plain: 8080
    mtu: 1300
    range: 10.64.0.0/13
    colour: red
`)
  const { plan, findings } = compiled(text)
  t.strictSame(renderFindings(findings), ['line 14:5: warning: unrecognized key "colour"'])
  t.match(plan.steps.map(describeStep).join(), /^file \/etc\/orlop\/mesh\.json 0600, \d+ bytes$/)
  t.strictSame(written(text), {
    secret: SECRET,
    addresses: ['10.0.0.1', '192.0.2.1'],
    join: ['a.example:2382', '10.0.0.2:99'],
    endpoint: 'b.example:5000',
    guard: 'later',
    allow: ['10.0.2.0/24'],
    ports: [5432, 6379],
    plain: [8080],
    mtu: 1300,
    range: '10.64.0.0/13',
  })
  t.equal(parseSettings(textAt(plan, FILE), FILE).mtu, 1300)
  for (const secret of ['0'.repeat(64), '9'.repeat(64), `${'1'.repeat(61)}e10`])
    t.strictSame(written(mesh('', secret)), { secret }, 'a secret that looks like a number')
})

t.test('addresses', async t => {
  const both = mesh('    addresses:\n      - $private_ipv4\n      - $public_ipv4\n')
  for (const text of [mesh(), both]) {
    t.strictSame(written(text, onMachine('10.0.0.1', '192.0.2.1')).addresses, ['10.0.0.1', '192.0.2.1'])
    t.strictSame(written(text, onMachine('10.0.0.1', '10.0.0.1')).addresses, ['10.0.0.1'])
    t.strictSame(written(text, { substitutes: { public_ipv4: '192.0.2.1' } }).addresses, ['192.0.2.1'])
    t.strictSame(written(text), { secret: SECRET })
  }
  const endpoint = mesh('    endpoint: $public_ipv4:2382\n')
  t.strictSame(told(endpoint), [], 'only the machine can check it')
  t.match(
    told(endpoint, { substitutes: {}, tellMissing: true })[0],
    'line 5:5: error: mesh: invalid endpoint',
  )
})

t.test('what would leave the cluster open is an error', async t => {
  const missing = `line 3:3: error: mesh: the key "secret" is missing or empty; ${MAKE}`
  const stray = 'error: the cluster would be open: the secret belongs in coreos.mesh'
  const head = '#cloud-config\ncoreos:\n'
  for (const [text, expected] of [
    [mesh('', SECRET.slice(1)), `line 4:5: error: mesh: invalid secret: must be 64 hex digits; ${MAKE}`],
    [mesh('', `[${SECRET}]`), `line 4:5: error: mesh: invalid secret: must be 64 hex digits; ${MAKE}`],
    [
      mesh('', '"<secret>"'),
      `line 4:5: error: mesh: replace <secret> with the secret of your cluster; ${MAKE}`,
    ],
    [mesh('', ''), missing],
    [`${head}  mesh: ${SECRET}\n`, missing],
    [`${head}  mesh:\n  secret: ${SECRET}\n`, missing],
    [`${head}  mesh:\n    secert: ${SECRET}\n`, missing],
    [`${head}  mseh:\n    secret: ${SECRET}\n`, `line 3:3: ${stray}`],
    [`${head}mesh:\n  secret: ${SECRET}\n`, `line 3:1: ${stray}`],
    [`${head}  fleet:\n    mesh:\n      secret: ${SECRET}\n`, `line 4:5: ${stray}`],
    [
      `variant: flatcar\nversion: 1.0.0\nmesh:\n  secret: ${SECRET}\n`,
      `line 3:1: error: the cluster would be open: only a cloud-config has this section; write ${FILE}`,
    ],
  ])
    t.strictSame(
      told(text!).filter(line => line.includes(' error: ')),
      [expected],
    )
})

t.test('invalid values are errors, each with its line', async t => {
  const text = mesh(`    addresses: 127.0.0.1
    join: [localhost]
    guard: never
    allow:
      - 10.0.2.2
      - 10.0.2.2/24
    ports: [80, 65536]
    mtu: [1]
    range: 10.0.0.1/13
`)
  t.strictSame(
    told(text).flatMap(
      line => /^line (.*): error: mesh: invalid (\S+):/.exec(line)?.slice(1).join(' ') ?? [],
    ),
    [
      '5:16 addresses[0]',
      '6:12 join[0]',
      '7:5 guard',
      '10:9 allow[1]',
      '11:17 ports[1]',
      '12:5 mtu',
      '13:5 range',
    ],
  )
  t.strictSame(told(mesh('    ports: 80\n    plain: 80\n')), [
    'line 6:5: error: mesh: port 80 is both guarded and plain; take it out of ports or plain',
  ])
})

t.test('etcd and flannel beside the mesh', async t => {
  const open = (port: number) =>
    `etcd listens on port ${port}, which is open to all: add it to coreos.mesh.ports`
  const guarded = 'the discovery service is on the guarded port 2379: add its address to coreos.mesh.allow'
  const discovery = 'etcd2: {discovery: "http://10.0.0.9:2379/v2/keys/a"}'
  const cases: [own: string, other: string, ...warnings: string[]][] = [
    ['', 'etcd2: {listen-client-urls: "http://0.0.0.0:2379,http://127.0.0.1:5000"}'],
    ['', 'etcd2: {listen-peer-urls: "http://$private_ipv4:5000"}', open(5000)],
    ['ports: 5000', 'etcd2: {listen-peer-urls: "http://$private_ipv4:5000"}'],
    ['', 'etcd: {bind-addr: "0.0.0.0:4002"}', open(4002)],
    [
      '',
      'etcd2: {advertise-client-urls: "http://[$public_ipv6]:2379"}',
      'etcd advertises an IPv6 address, which the mesh does not carry: use $private_ipv4',
    ],
    ['', 'etcd2: {discovery: "https://discovery.etcd.io/a"}'],
    ['', discovery, guarded],
    ['allow: 10.0.1.0/24', discovery, guarded],
    ['allow: 10.0.0.0/24', discovery],
    ['', 'flannel: {interface: eth1}', 'flannel: interface is ignored in a mesh: set coreos.mesh.addresses'],
  ]
  for (const [own, other, ...warnings] of cases) {
    const { findings } = compiled(mesh(`    ${own}\n  ${other}\n`))
    const found = findings.filter(({ message }) => !message.startsWith('deprecated'))
    t.strictSame(
      found.map(({ severity, line, message }) => `${severity} ${line} ${message}`),
      warnings.map(message => `warning 6 ${message}`),
      other,
    )
  }
})

t.test('mesh.json as a file of any language', async t => {
  const butane = (json: string, mode = '0600') =>
    `variant: flatcar\nversion: 1.0.0\nstorage:\n  files:\n    - path: ${FILE}\n      mode: ${mode}\n      contents: {inline: '${json}'}\n`
  const messages = (text: string) => compiled(text).findings.map(one => [one.message, one.isInvalid])
  t.strictSame(messages(butane(`{"secret": "${SECRET}", "addresses": ["$private_ipv4"]}`)), [])
  t.strictSame(messages(butane(`{"secret": "${SECRET}"}`, '0644')), [
    [`${FILE} holds a secret: give it the mode 0600`, undefined],
  ])
  t.strictSame(messages(butane(`{"secret": "${SECRET}", "mtu": 1}`)), [
    [`${FILE}: invalid mtu: must be a whole number from 576 to 9000`, true],
  ])
  t.strictSame(
    told(mesh(`write_files: [{path: ${FILE}, permissions: 0600, content: '{"secret": "${SECRET}"}'}]`)),
    [`line 3:3: warning: mesh replaces the ${FILE} of write_files`],
  )
  t.strictSame(emitPlan(compiled(mesh()).plan, 'butane').lost, [
    'mesh: the default of addresses cannot be expressed; write "addresses: [$private_ipv4]"',
  ])
})

t.test('no finding and no dry run shows the secret, whatever is mistyped around it', async t => {
  const whole = mesh()
  const start = whole.indexOf(SECRET)
  const shown: string[] = []
  const places = [1, whole.indexOf('mesh'), ...[-13, -8, -2, -1, 0, 32, 64].map(offset => start + offset)]
  for (const at of places)
    for (const typed of ['', ...'*&!|>%@"\'[]{,:#\t\n', '\\', ': ', '\n- ', '!!', '"\\'])
      for (const cut of [0, 1]) {
        const { plan, findings, notes } = compiled(whole.slice(0, at) + typed + whole.slice(at + cut))
        const output = JSON.stringify([
          findings,
          notes,
          plan.steps.map(stepJson),
          plan.steps.map(describeStep),
        ])
        if (output.includes(SECRET.slice(8, 24)) || output.includes(SECRET.slice(40, 56))) shown.push(output)
      }
  t.strictSame(shown, [])
})

t.test('flannel as on CoreOS', async t => {
  const { plan, findings } = compiled(`#cloud-config
coreos:
  flannel:
    interface: eth1
  units:
    - name: flanneld.service
      command: start
      drop-ins:
        - name: 50-network-config.conf
          content: |
            [Service]
            ExecStartPre=/usr/bin/etcdctl set /coreos.com/network/config '{ "Network": "10.1.0.0/16" }'
    - name: docker.service
      command: start
      drop-ins:
        - name: 40-flannel.conf
          content: |
            [Unit]
            Requires=flanneld.service
            After=flanneld.service
`)
  t.strictSame(findings, [])
  t.equal(textAt(plan, '/run/flannel/options.env'), 'FLANNELD_IFACE=eth1')
  t.strictSame(plan.steps.map(describeStep).slice(-2), ['start flanneld.service', 'start docker.service'])
  const converted = compiled(emitPlan(plan, 'butane').text).plan
  t.equal(textAt(converted, '/etc/coreos/flanneld.service.env'), 'FLANNELD_IFACE=eth1', 'it outlasts a boot')
  t.strictSame(told('#cloud-config\ncoreos:\n  flannel:\n    etcd-cafile: /a\n'), [
    'line 4:5: warning: flannel: etcd_cafile is ignored without etcd_endpoints: etcd is reached with the settings of fleet',
  ])
})

t.test('flannel in a Container Linux Config', async t => {
  const network = '{\n  "Network": "10.1.0.0/16", "Note": "$a 5% \\" \'"\n}'
  const { plan, findings } = compiled(`flannel:
  etcd_prefix: /n
  network_config: ${JSON.stringify(network)}
systemd: {units: [{name: flanneld.service, dropins: [{name: own.conf, contents: "[Unit]"}]}]}
`)
  t.strictSame(renderFindings(findings).slice(1), [])
  t.strictSame(plan.steps.map(describeStep), [
    'unit flanneld.service: drop-in own.conf, drop-in 20-clct-flannel.conf, enabled',
    'file /etc/coreos/flanneld.service.env 0644, 23 bytes',
    'unit flanneld.service: drop-in 20-cloudinit.conf',
  ])
  t.strictSame(compiled('flannel: ~\n').plan.steps.map(describeStep), ['unit flanneld.service: enabled'])
  const dropIns = plan.steps.flatMap(step => (step.kind === 'unit' ? step.dropIns : []))
  const line = dropIns.find(({ name }) => name === '20-clct-flannel.conf')!.content
  // The two words as systemd reads them.
  const words = line.match(/"(?:[^"\\]|\\.)*"/g)!.map(word => JSON.parse(word.replaceAll(/([$%])\1/g, '$1')))
  const bin = t.testdir({
    etcdctl: '#!/bin/sh\nprintf "%s|" "$ETCDCTL_ENDPOINTS" "$ETCDCTL_USERNAME" "$@"\n',
  })
  chmodSync(`${bin}/etcdctl`, 0o755)
  const run = (env: object) =>
    execFileSync('/bin/sh', ['-c', ...words], { env: { PATH: bin, ...env } }).toString()
  t.equal(run({}), `||set|/coreos.com/network/config|${network}|`)
  const env = { ENDPOINTS: 'http://a', USERNAME: 'me', PASSWORD: 'a b', PREFIX: '/n' }
  t.equal(
    run(Object.fromEntries(Object.entries(env).map(([name, value]) => [`FLANNELD_ETCD_${name}`, value]))),
    `http://a|me:a b|set|/n/config|${network}|`,
  )
  t.equal(run({ FLANNELD_ETCD_API: '3' }), `||put|/coreos.com/network/config|${network}|`)
})

t.test('the API of etcd, for each program that uses one', async t => {
  const sections = [
    ['fleet', 'FLEET'],
    ['locksmith', 'LOCKSMITHD'],
    ['flannel', 'FLANNELD'],
  ]
  for (const [section, prefix] of sections) {
    const forms = [(value: string) => `#cloud-config\ncoreos:\n  ${section}:\n    etcd_api: ${value}\n`]
    // A Container Linux Config has no section for fleet.
    if (section !== 'fleet') forms.push(value => `${section}:\n  etcd_api: ${value}\n`)
    for (const form of forms) {
      const lines = (value: string) => told(form(value)).filter(line => !line.includes('Butane'))
      for (const value of ['3', '"3"']) {
        t.strictSame(lines(value), [], form(value))
        t.match(JSON.stringify(compiled(form(value)).plan.steps.map(stepJson)), `${prefix}_ETCD_API=3`)
      }
      for (const value of ['v3', '4', '3.5'])
        t.strictSame(
          lines(value).map(line => line.replace(/^line \S+ /, '')),
          [`error: invalid value ${value} for "etcd_api": use 2 or 3`],
        )
    }
  }
})
