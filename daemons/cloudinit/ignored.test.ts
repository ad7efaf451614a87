import t from 'tap'
import { renderFindings } from './cloudconfig/render.ts'
import { savedSubstitutes } from './cloudconfig/substitute.ts'
import { compileConfig } from './config.ts'
import { parseMetadata } from './metadata/metadata.ts'
import { parseDriveMetadata } from './source/configdrive.ts'

const BUTANE = 'variant: flatcar\nversion: 1.0.0\n'

function read(text: string): { findings: string[]; notes: string[] } {
  const { findings, notes = [] } = compileConfig(Buffer.from(text), { substitutes: {} })
  return { findings: renderFindings(findings), notes: renderFindings(notes) }
}

t.test('a cloud-config stays valid, and each value without effect is named', async t => {
  const text = `#cloud-config
hostname:
users:
  -
write_files:
  - {path: /etc/empty, content: ""}
coreos:
  fleet:
    public-ip: $public_ipv4
    metadata: ""
  etcd2: {max-wals: 0}
  oem: {name: a}
`
  t.strictSame(read(text), {
    findings: [],
    notes: [
      'line 2:1: info: "hostname" has no value and is ignored',
      'line 4:4: info: this item has no value and is ignored',
      'line 10:5: info: "metadata" has no value and is ignored',
      'line 11:11: info: "max-wals" is ignored: 0 counts as not set; to pass it on, write a drop-in',
      'line 12:3: info: "oem" is ignored without an id',
    ],
  })
})

t.test('the same for Butane and Container Linux Configs', async t => {
  const child = `'data:,{"ignition":{"version":"3.3.0"}}'`
  const text = `${BUTANE}passwd:\nsystemd: null
storage: {filesystems: [{device: /dev/a, format: ext4, mount_options: [ro]}]}
ignition: {config: {replace: {source: ${child}}}}`
  t.strictSame(read(text), {
    findings: [],
    notes: [
      'line 3:1: info: "passwd" has no value and is ignored',
      'line 5:1: info: "storage" is ignored: ignition.config.replace takes the place of this configuration',
      'line 5:56: info: mount options are ignored without with_mount_unit',
    ],
  })
  t.strictSame(read('etcd: {version: 3.0.0}').notes, ['line 1:8: info: "version" of etcd is ignored'])
})

t.test('a path that Butane has twice is an error beside a tree too', async t => {
  const text = `${BUTANE}storage:\n trees: [{local: t}]\n files:\n - path: /etc/a\n - path: /etc/a\n`
  const locals = () => ({ kind: 'directory' as const, names: [] })
  const { findings } = compileConfig(Buffer.from(text), { substitutes: {} }, { locals })
  t.strictSame(renderFindings(findings), ['line 7:4: error: /etc/a is already defined in line 6'])
})

t.test('an unknown address is a warning in Butane too', async t => {
  const text = `${BUTANE}storage: {files: [{path: /etc/a$public_ipv4}]}`
  t.strictSame(
    renderFindings(compileConfig(Buffer.from(text), { substitutes: {}, tellMissing: true }).findings),
    ['line 3:32: warning: $public_ipv4 is unknown on this machine and is replaced by an empty string'],
  )
})

t.test('an address stays text', async t => {
  const text = '#cloud-config\ncoreos:\n fleet:\n  public-ip: $public_ipv6\n'
  const { findings, plan } = compileConfig(Buffer.from(text), { substitutes: { public_ipv6: '2001:db8::' } })
  t.strictSame(findings, [])
  t.match(JSON.stringify(plan), 'FLEET_PUBLIC_IP=2001:db8::0')
  const lines = [
    "COREOS_PUBLIC_IPV4='10.0.0.1' # outside\r",
    'COREOS_PRIVATE_IPV4=10.0.0.2, x: [',
    'COREOS_PUBLIC_IPV6=fd00::',
    'COREOS_PRIVATE_IPV6=key:',
  ]
  t.strictSame(savedSubstitutes(lines.join('\n')), {
    values: { public_ipv4: '10.0.0.1', public_ipv6: 'fd00::' },
    invalid: [lines[1], lines[3]],
  })
})

t.test('sloppy metadata still counts, with a warning for each key', async t => {
  const warnings: string[] = []
  const warn = (line: string) => void warnings.push(line)
  const card = '{"mac": "02:00:00:00:00:01", "address": "10.0.0.2/24", "gatway": "10.0.0.1"}'
  const text = `{"hostname": "a",\n"hostname": "b", "update_group": "", "network": [${card}]}`
  t.equal(parseMetadata(text, warn).hostname, 'b')
  t.equal(parseDriveMetadata('{"hostname": "a", "hostname": "b"}', warn).hostname, 'b')
  t.strictSame(warnings, [
    'metadata: line 2: "hostname" is repeated; the last value is used',
    'metadata: update_group is empty and is ignored',
    "metadata: network: unknown key 'gatway' is ignored; did you mean 'gateway'?",
    'meta_data.json: line 1: "hostname" is repeated; the last value is used',
  ])
})

t.test('a system extension that nothing merges is a warning', async t => {
  const links = `${BUTANE}storage:
  links:
    - {path: /etc/extensions/tools.raw, target: /opt/tools.raw}
    - {path: /etc/extensions/docker-flatcar.raw, target: /dev/null}
`
  const files = `#cloud-config
write_files:
  - {path: /var/lib/extensions/a/usr/bin/a}
  - {path: /var/lib/extensions/a/usr/bin/b}
`
  const why = 'is not merged unless systemd-sysext.service is enabled, which checks no signature'
  t.strictSame(read(links).findings, [`line 5:7: warning: /etc/extensions/tools.raw ${why}`])
  t.strictSame(read(files).findings, [`line 3:6: warning: /var/lib/extensions/a ${why}`])
  t.strictSame(read(`${links}systemd: {units: [{name: systemd-sysext.service, enabled: true}]}`).findings, [])
  t.strictSame(read(`${files}coreos: {units: [{name: systemd-sysext.service, command: start}]}`).findings, [])
})

t.test('an sshd_config that does not read the configured keys is a warning', async t => {
  const config = line => `#cloud-config\nwrite_files: [{path: /etc/ssh/sshd_config, content: "${line}"}]`
  t.match(read(config('Port 2222')).findings, [/warning: \/etc\/ssh\/sshd_config lacks "AuthorizedKeysFile /])
  t.strictSame(read(config('AuthorizedKeysFile .ssh/authorized_keys.d/*')).findings, [])
})
