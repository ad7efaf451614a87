// Tests the image's scripts for clouds, with a folder as the machine's root and a script in place of nvme.

import { spawnSync } from 'node:child_process'
import { chmodSync, globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { root } from '../../build/place.ts'

const LIB = join(root, 'image/overlay/usr/lib')
const IDENTIFY_BYTES = 4096

/** An answer of NVMe Identify. Its standard part has line breaks and invalid UTF-8, as real ones do. */
function identify(offset, text) {
  const answer = Buffer.alloc(IDENTIFY_BYTES).fill(Buffer.from([0x0a, 0xff, 0]), 0, offset)
  answer.write(text, offset)
  return answer
}

const ebs = name => ({ 'id-ctrl': identify(3072, `${name.padEnd(32)}more`) })
const gce = json => ({ 'id-ns': identify(384, json) })
const PERSISTENT = { ID_MODEL: 'nvme_card-pd' }

for (const [expected, kind, env, answers] of [
  ['xvdb', 'ebs', {}, ebs('xvdb')],
  ['sdf', 'ebs', {}, ebs('/dev/sdf')],
  ['sda1', 'ebs', {}, ebs('/dev/sda1')],
  [undefined, 'ebs', {}, ebs('')],
  [undefined, 'ebs', {}, ebs('/dev/../etc/sdb')],
  [undefined, 'ebs', {}, {}],
  ['my-data', 'gce', PERSISTENT, gce('{"device_name":"my-data","disk_type":"PERSISTENT"}')],
  [undefined, 'gce', PERSISTENT, gce('{"device_name":"../b c"}')],
  [undefined, 'gce', PERSISTENT, {}],
  ['local-nvme-ssd-1', 'gce', { ID_MODEL: 'nvme_card', ID_NSID: '2' }, {}],
  ['local-nvme-ssd-3', 'gce', { ID_MODEL: 'nvme_card3', ID_NSID: '1' }, {}],
  ['12', 'scsi-lun', { DEVPATH: '/devices/VMBUS:00/host1/target1:0:0/1:0:0:12/block/sdc/sdc1' }, {}],
  ['0', 'azure-lun', { ID_NSID: '2' }, {}],
])
  t.test(`cloud-disk ${kind}: ${expected ?? 'no name'}`, async t => {
    const folder = t.testdir({ ...answers, nvme: '#!/bin/sh\nexec cat "$(dirname "$0")/$1"\n' })
    chmodSync(join(folder, 'nvme'), 0o755)
    const { status, stdout } = spawnSync(join(LIB, 'orlop/cloud-disk'), [kind, 'disk'], {
      env: { ...env, PATH: `${folder}:${process.env.PATH}` },
      encoding: 'utf8',
    })
    t.strictSame([status, stdout], expected === undefined ? [1, ''] : [0, `${expected}\n`])
  })

const servers = list => ({
  'run/systemd/timesyncd.conf.d/10-orlop-cloud.conf': `[Time]\nFallbackNTP=${list}\n`,
})
const AWS = servers('169.254.169.123 fd00:ec2::123')

for (const [field, value, expected] of [
  ['sys_vendor', 'Amazon EC2', AWS],
  ['product_version', '4.11.amazon', AWS],
  ['product_name', 'Google Compute Engine', servers('169.254.169.254 metadata.google.internal')],
  ['chassis_asset_tag', 'OracleCloud.com', servers('169.254.169.254')],
  [
    'chassis_asset_tag',
    '7783-7084-3265-9085-8269-3286-77',
    { 'run/modprobe.d/orlop-cloud.conf': 'options hv_utils timesync_implicit=1\n' },
  ],
  ['sys_vendor', 'QEMU', {}],
])
  t.test(`cloud-time: ${value}`, async t => {
    const folder = t.testdir({ sys: { class: { dmi: { id: { [field]: `${value}\n` } } } } })
    t.equal(spawnSync(join(LIB, 'orlop/cloud-time'), [folder]).status, 0)
    const files = globSync('run/**/*.conf', { cwd: folder })
    t.strictSame(
      Object.fromEntries(files.map(file => [file, readFileSync(join(folder, file), 'utf8')])),
      expected,
    )
    const unit = readFileSync(join(LIB, 'systemd/system/orlop-cloud-time.service'), 'utf8')
    const conditions = [...unit.matchAll(/smbios-field\((\w+) \$?= "?\*?([^")]+)/g)]
    const isStarted = conditions.some(([, name, end]) => name === field && value.endsWith(end))
    t.equal(isStarted, files.length > 0, 'the unit starts the script where it has work')
  })
