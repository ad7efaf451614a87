// The nameless store of a data disk, with stand-ins for losetup, dmsetup and filefrag.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { useEnvironment } from '../../../../../test/lib/environment.ts'
import { volumeOf } from '../volumes.ts'
import { makeDiskStore, removeDiskStore } from './disk-store.ts'

const BACKING = { device: '8:16', sectors: 800 }
const BYTES = 32_768
const LISTING = `Filesystem type is: ef53
File size of 20 is ${BYTES} (64 blocks of 512 bytes)
ext: logical_offset: physical_offset: length: expected: flags:
0: 0..63: 80..143: 64:
20: 1 extent found`
const HOLDS = 'echo "orlop-cow-sdb /dev/loop7 254:3 $(stat -L -c %i $7)" >> loops'

function diskWith(t: Test, { attach = HOLDS, remove = '' } = {}) {
  const folder = t.testdir({
    listing: LISTING,
    disk: {},
    log: '',
    loops: 'orlop-cow-sdc /dev/loop1 254:9 12\n',
  })
  const program = (name: string, text: string) =>
    writeFileSync(`${folder}/${name}`, `#!/bin/sh\ncd '${folder}'\n${text}\n`, { mode: 0o755 })
  program('filefrag', 'cat listing')
  program('losetup', `case $1 in --find) ${attach};; --list) cat loops;; *) echo "losetup $*" >> log;; esac`)
  // No machine has a device with this minor number, so the marks cannot be read back.
  program(
    'dmsetup',
    `case $2 in
      info) echo 254:3:orlop-data-sdb; [ ! -s log ] || echo 254:99999999:orlop-cow-sdb;;
      create) cat >> log;;
      remove) echo "dmsetup remove $4" >> log; ${remove}
    esac`,
  )
  useEnvironment(t, { PATH: `${folder}:${process.env.PATH}` })
  return {
    volume: volumeOf('orlop-data-sdb', `${folder}/disk`)!,
    log: () => readFileSync(`${folder}/log`, 'utf8'),
  }
}

const TABLE = '0 64 linear 8:16 80\n64 8 linear /dev/loop7 0\n'

t.test('the device ends in the anchor, is checked, and is removed before it', async t => {
  const { volume, log } = diskWith(t)
  await t.rejects(makeDiskStore(volume, BACKING, BYTES), { path: '/dev/dm-99999999' })
  t.strictSame(readdirSync(volume.folder), [], 'the file has no name')
  await removeDiskStore(volume)
  t.equal(log(), `${TABLE}dmsetup remove orlop-cow-sdb\nlosetup --detach /dev/loop7\n`)
})

t.test('the anchor stays under a device that cannot be removed', async t => {
  const { volume, log } = diskWith(t, { remove: 'exit 1' })
  await t.rejects(makeDiskStore(volume, BACKING, BYTES))
  await t.rejects(removeDiskStore(volume), /dmsetup remove/)
  t.equal(log(), `${TABLE}dmsetup remove orlop-cow-sdb\n`)
})

const wrong = {
  'no file': 'true',
  'another file': HOLDS.replace('$7', 'listing'),
  'a file of another disk': HOLDS.replace('254:3', '254:4'),
}
for (const [name, attach] of Object.entries(wrong))
  t.test(`no device is made if the anchor holds ${name}`, async t => {
    const { volume, log } = diskWith(t, { attach })
    await t.rejects(makeDiskStore(volume, BACKING, BYTES), /no loop device holds the reserved file/)
    t.equal(log(), '')
  })
