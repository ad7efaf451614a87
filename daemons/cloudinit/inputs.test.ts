// Configurations as people have them, byte by byte, each with its plan and its findings.

import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { renderFindings } from './cloudconfig/render.ts'
import { compileConfig } from './config.ts'
import { describeStep, stepJson } from './plan/describe.ts'
import type { Format } from './plan/report.ts'

const FOLDER = join(import.meta.dirname, 'inputs')
const OLD = 'version 2 is deprecated and is read as 3.4.0: convert it'
const CONTAINER_LINUX = 'a Container Linux Config is read as Ignition 3; write new ones in Butane'
const IMAGE = 'cannot be written: it is on the read-only file system of the image; use'
const MOTD = 'file /etc/motd 0644, 1 byte'

interface Input {
  format: Format
  plan?: string[]
  findings?: string[]
  /** A text somewhere in the plan. */
  has?: string
}

const INPUTS: Record<string, Input> = {
  'butane-camel-keys.bu': {
    format: 'butane',
    plan: ['user core'],
    findings: ['line 6:7: warning: unused key sshAuthorizedKeys: did you mean "ssh_authorized_keys"?'],
  },
  'butane-fcos-1.6.bu': { format: 'butane', plan: [MOTD] },
  'butane-lib-and-bin.bu': {
    format: 'butane',
    findings: [
      `line 5:7: error: /lib/systemd/system/a.service ${IMAGE} /etc/systemd/system`,
      `line 7:7: error: /bin/tool ${IMAGE} /opt/bin`,
      `line 9:7: error: /sbin/tool ${IMAGE} /opt/bin`,
    ],
  },
  'butane-mode-without-zero.bu': {
    format: 'butane',
    plan: ['file /etc/a 1204, 1 byte'],
    findings: ['line 6:7: warning: mode is decimal: 644 is 1204; write 0644'],
  },
  'butane-yes-and-0o.bu': {
    format: 'butane',
    plan: ['file /etc/a 0644, 1 byte', 'unit a.service: written, enabled', 'unit b.service: masked'],
  },
  'container-linux-config-with-header.user-data': {
    format: 'container-linux',
    plan: ['user core', '1 key of core in set ignition'],
    findings: [
      'line 1:1: warning: this is a Container Linux Config and not a cloud-config: remove this line',
      `line 2:1: warning: ${CONTAINER_LINUX}`,
    ],
  },
  'container-linux-config.user-data': {
    format: 'container-linux',
    plan: ['user core', '1 key of core in set ignition', 'unit sshd.socket: masked'],
    findings: [`line 1:1: warning: ${CONTAINER_LINUX}`],
  },
  'empty-lists-and-null.ign': { format: 'ignition' },
  'empty-objects-v2.ign': {
    format: 'ignition',
    plan: ['file /etc/motd 0644, 2 bytes'],
    findings: [`line 1:62: warning: ${OLD}`],
  },
  'empty-objects-v3.ign': { format: 'ignition' },
  'empty.user-data': { format: 'empty' },
  'fcos-usr-local-bin.bu': {
    format: 'butane',
    findings: [`line 5:7: error: /usr/local/bin/setup.sh ${IMAGE} /opt/bin`],
  },
  'ignition-1.ign': {
    format: 'ignition',
    findings: [
      'line 2:3: error: version 1 is not supported: write "ignition": {"version": "3.6.0"}, and use its keys',
    ],
  },
  'ignition-3.5.ign': { format: 'ignition', plan: [MOTD] },
  'include-line.user-data': {
    format: 'cloud-config',
    plan: ['unit docker.service: drop-in 00-include.conf', 'restart docker.service'],
    findings: [
      'line 7:9: warning: systemd no longer supports .include: the other lines are used as a drop-in; write them as one (drop_ins)',
    ],
    has: '"content":"[Service]\\nEnvironment=DOCKER_OPTS=--dns=10.1.42.1\\n"',
  },
  'latin1.user-data': {
    format: 'unknown',
    findings: [
      "line 4:17: error: is not UTF-8 but an older code page: byte E9 ('é' in Windows-1252); save it as UTF-8",
    ],
  },
  'no-break-space.user-data': {
    format: 'cloud-config',
    findings: ['line 2:1: error: a no-break space follows the colon: use a plain one'],
  },
  'no-space-after-colon.user-data': {
    format: 'cloud-config',
    findings: ['line 2:1: error: a space is missing after the colon'],
  },
  'script-crlf.sh': {
    format: 'script',
    plan: ['script, 39 bytes'],
    has: '"text":"#!/bin/bash\\nif true; then\\n  echo hi\\nfi\\n"',
  },
  'specifier-in-etcd2.user-data': {
    format: 'cloud-config',
    plan: ['unit etcd2.service: drop-in 20-cloudinit.conf, until the next boot'],
    has: 'ETCD_NAME=%H\\"\\n',
  },
  'two-entries-of-a-unit-v2.ign': {
    format: 'ignition',
    plan: ['unit etcd-member.service: drop-in 10-mine.conf, drop-in 20-clct.conf, enabled'],
    findings: [
      `line 1:14: warning: ${OLD}`,
      'line 3:2: warning: etcd-member.service is defined more than once: the entries are merged',
      'line 3:2: warning: etcd-member.service: the unit is etcd2.service, and is not a container',
    ],
  },
  'utf16.user-data': { format: 'cloud-config', plan: ['hostname web1'] },
  'vagrant-decimal-permissions.user-data': {
    format: 'cloud-config',
    plan: [
      'file /etc/app.conf 0644, 1 byte',
      'file /opt/bin/app 0755, 1 byte',
      'file /etc/app.key 0600, 1 byte',
    ],
    findings: [
      'line 4:3: warning: permissions 420 is read as the decimal form of 0644: write "0644"',
      'line 7:3: warning: permissions 493 is read as the decimal form of 0755: write "0755"',
      'line 10:3: warning: permissions 384 is read as the decimal form of 0600: write "0600"',
    ],
  },
}

t.test('inputs', async t => {
  t.strictSame(await readdir(FOLDER), Object.keys(INPUTS).toSorted(), 'each of them is in the table')
  for (const [name, { format, plan = [], findings = [], has = '' }] of Object.entries(INPUTS)) {
    const compiled = compileConfig(await readFile(join(FOLDER, name)), { substitutes: {} })
    t.equal(compiled.format, format, name)
    t.strictSame(renderFindings(compiled.findings), findings, `${name}: findings`)
    t.strictSame(compiled.plan.steps.map(describeStep), plan, `${name}: plan`)
    t.ok(JSON.stringify(compiled.plan.steps.map(stepJson)).includes(has), `${name}: ${has}`)
  }
})
