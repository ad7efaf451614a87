// mount.ext4 and resize2fs, with stand-ins for the kernel. test/vm/snapshot-disk.test.ts has the real one.

import t, { type Test } from 'tap'
import { FolderMachine } from './machine.ts'

const BLOCKS = 'sys/class/block'
const MAPPED = {
  [`${BLOCKS}/sdb/holders/dm-3`]: '',
  [`${BLOCKS}/dm-3/dm/name`]: 'orlop-data-sdb\n',
  [`${BLOCKS}/dm-3/size`]: '4096\n',
  'dev/dm-3': '',
  'run/orlop/disks/sdb.mount': '',
}
const logged = (name: string, more = '') =>
  `#!/bin/sh\ncd $ORLOP_HEALTH_ROOT\necho "${name} $*" | sed 's/--mount .* sh //' >> log/calls\n${more}\n`
const DMSETUP = `case $1 in
  create) mkdir -p ${BLOCKS}/sdb/holders ${BLOCKS}/dm-3/dm; touch dev/dm-3 ${BLOCKS}/sdb/holders/dm-3; echo $3 > ${BLOCKS}/dm-3/dm/name ;;
  info) [ -e cow ] ;;
esac`

function run(t: Test, script: string, words: string, files: Record<string, string> = {}) {
  const machine = new FolderMachine(
    t,
    {
      [`${BLOCKS}/sdb/size`]: '4096\n',
      [`${BLOCKS}/sdb/dev`]: '8:16\n',
      [`${BLOCKS}/loop0/size`]: '4096\n',
      'dev/sdb': '',
      'log/calls': '',
      'bin/dmsetup': logged('dmsetup', DMSETUP),
      ...Object.fromEntries(['mount', 'unshare', 'resize2fs'].map(name => [`bin/${name}`, logged(name)])),
      'bin/findmnt': '#!/bin/sh\necho shared',
      ...files,
    },
    { id: 'echo 0', sleep: ':' },
  )
  const { said } = machine.run(script, words.split(' '))
  return `${machine.files('log').calls}${said}`
    .replaceAll(/^dmsetup info.*\n/gm, '')
    .trim()
    .split('\n')
}

const mount = (t: Test, words: string, files = {}) => run(t, 'usr/sbin/mount.ext4', words, files)
const RW = '/dev/sdb /mnt/data -o rw'
const CREATE = 'dmsetup create --noudevsync orlop-data-sdb --table 0 4096 linear 8:16 0'
const DEFER = 'dmsetup remove --noudevsync --deferred orlop-data-sdb'
const THROUGH = 'unshare /dev/dm-3 /dev/sdb mount -i -n --no-canonicalize -t ext4 -o rw -- /dev/sdb /mnt/data'
const PLAIN = 'mount -i -t ext4 -o rw -- /dev/sdb /mnt/data'

t.test('a data disk is mounted through one device, from its first sector', async t => {
  t.strictSame(mount(t, RW), [CREATE, DEFER, THROUGH])
  t.strictSame(mount(t, RW, MAPPED), [THROUGH])
  t.strictSame(mount(t, RW, { ...MAPPED, 'bin/findmnt': '#!/bin/sh\necho private' }), [
    'mount -i -n -t ext4 -o rw -- /dev/dm-3 /mnt/data',
  ])
})

t.test('whatever fails, the disk is mounted as it is', async t => {
  t.strictSame(mount(t, RW, { 'bin/dmsetup': logged('dmsetup', 'exit 1') }), [CREATE, PLAIN])
  t.strictSame(mount(t, RW, { 'bin/dmsetup': logged('dmsetup') }), [CREATE, DEFER, PLAIN])
  t.strictSame(mount(t, RW, { 'bin/unshare': logged('unshare', 'exit 1') }), [CREATE, DEFER, THROUGH, PLAIN])
  t.strictSame(mount(t, RW, { 'run/orlop': 'no folder' }), [PLAIN])
})

t.test('the device of another disk is never mounted', async t => {
  const other = {
    ...MAPPED,
    [`${BLOCKS}/dm-3/dm/name`]: 'orlop-cow-sdb\n',
    'bin/dmsetup': '#!/bin/sh\nexit 1',
  }
  t.strictSame(mount(t, RW, other), [PLAIN])
})

t.test('other mounts get no device', async t => {
  for (const files of [
    { 'etc/orlop/no-disk-snapshots': '' },
    { [`${BLOCKS}/sdb/uevent`]: 'PARTN=6\nPARTNAME=STATE\n' },
    { [`${BLOCKS}/sdb/dm/name`]: 'orlop-snapshot\n' },
    { 'bin/findmnt': '#!/bin/sh\necho private' },
  ])
    t.strictSame(mount(t, RW, files), [PLAIN], Object.keys(files)[0])
  for (const flags of ['-o ro,noatime', '-o rw,remount', '-o rw,bind', '-f -o rw', '-o rw -N /proc/1/ns/mnt'])
    t.strictSame(mount(t, `/dev/sdb /mnt/data ${flags}`), [`mount -i -t ext4 ${flags} -- /dev/sdb /mnt/data`])
  t.strictSame(mount(t, '/dev/loop0 /mnt/data'), ['mount -i -t ext4 -- /dev/loop0 /mnt/data'])
})

t.test('resize2fs grows the device first, but not under a snapshot', async t => {
  const resize = (files = {}) => run(t, 'usr/lib/orlop/on-data-disk', 'resize2fs /dev/sdb', files)
  const [larger, through] = [
    { ...MAPPED, [`${BLOCKS}/sdb/size`]: '8192\n' },
    'unshare /dev/dm-3 /dev/sdb resize2fs /dev/sdb',
  ]
  t.strictSame(resize(), ['resize2fs /dev/sdb'])
  t.strictSame(resize(MAPPED), [through])
  t.strictSame(resize(larger), [
    'dmsetup reload orlop-data-sdb --table 0 8192 linear 8:16 0',
    'dmsetup resume --noudevsync --nolockfs orlop-data-sdb',
    through,
  ])
  t.strictSame(resize({ ...larger, cow: '' }), [
    'resize2fs: a killed process has left a snapshot of /dev/sdb; run state-snapshot clean',
  ])
})
