// Container Linux Configs, with the plan that `ct` and Ignition 2 made of them, as far as it is carried out here.

import t from 'tap'
import { renderFindings } from '../cloudconfig/render.ts'
import { compileConfig } from '../config.ts'
import { describeStep, stepJson } from '../plan/describe.ts'

const SUM = 'b'.repeat(128)
const FIRST = 'line 1:1: warning: a Container Linux Config is read as Ignition 3; write new ones in Butane'

function compiled(text: string) {
  const substitutes = { private_ipv4: '10.0.0.1' }
  const { plan, findings, once } = compileConfig(Buffer.from(text), { substitutes })
  return {
    lines: plan.steps.map(describeStep),
    told: renderFindings(findings).filter(line => line !== FIRST),
    json: JSON.stringify(plan.steps.map(stepJson)),
    once,
  }
}

t.test('files, units and people', t => {
  const found = compiled(`storage:
  files:
    - path: /opt/a
      filesystem: root
      mode: 0644
      contents: {inline: "hello"}
    - path: /opt/b
      filesystem: root
      contents:
        remote:
          url: https://h/b.gz
          compression: gzip
          verification: {hash: {function: sha512, sum: ${SUM}}}
    - path: /opt/c
  directories:
    - {path: /opt/d, filesystem: root, mode: 0700, user: {id: 0x1f4}}
networkd:
  units:
    - name: static.network
      contents: "[Match]\\nName=eth0\\n"
systemd:
  units:
    - name: a.service
      enable: yes
      contents: "[Service]\\nExecStart=/bin/true\\n[Install]\\nWantedBy=multi-user.target\\n"
passwd:
  users:
    - name: me
      create: {uid: 1000, groups: [docker]}
`)
  t.strictSame(found.told, [])
  t.strictSame(found.lines, [
    'user me (1000) in docker',
    'directory /opt/d 0700 500:root',
    'file /opt/a 0644, 5 bytes',
    'file /opt/b, https://h/b.gz',
    'file /opt/c, 0 bytes',
    'file /etc/systemd/network/static.network, 18 bytes',
    'unit a.service: written, enabled',
  ])
  t.ok(found.json.includes(`"hash":{"algorithm":"sha512","digest":"${SUM}"}`))
  t.ok(found.once)
  t.end()
})

t.test('sections for programs', t => {
  const found = compiled(`etcd:
  version: 3.0.15
  name: "{HOSTNAME}"
  advertise_client_urls: http://{PRIVATE_IPV4}:2379
  initial_cluster: "%m=http://{PRIVATE_IPV4}:2380"
docker:
  flags: [--dns=10.0.0.2, --debug]
update:
  group: beta
locksmith:
  reboot_strategy: "off"
  colour: red
`)
  t.strictSame(found.told, ['line 12:3: warning: unused key colour'])
  t.strictSame(found.lines, [
    'unit etcd2.service: enabled',
    'unit docker.service: drop-in 20-clct-docker.conf, enabled',
    'in /etc/coreos/update.conf: GROUP=beta REBOOT_STRATEGY=off',
    'unit etcd2.service: drop-in 20-cloudinit.conf',
    'unit locksmithd.service: masked',
    'stop locksmithd.service',
    'restart update-engine.service',
  ])
  for (const text of [
    'ETCD_NAME=%H',
    'ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.1:2379',
    'ETCD_INITIAL_CLUSTER=%m=http://10.0.0.1:2380',
    'DOCKER_OPTS=--dns=10.0.0.2 --debug',
  ])
    t.ok(found.json.includes(text), text)
  t.end()
})

t.test('what is refused, and what is wrong', t => {
  const cases: [string, string][] = [
    ['storage: {disks: [{device: vdb}]}', "line 1:20: error: device 'vdb' must be a path that begins with /"],
    [
      'storage: {files: [{path: /opt/a, filesystem: data}]}',
      'line 1:46: error: not supported: a path on the file system "data": there is no such file system',
    ],
    ['update: beta', 'line 1:9: error: update must be an object'],
  ]
  for (const [text, line] of cases) t.strictSame(compiled(`${text}\n`).told, [line], text)
  t.end()
})
