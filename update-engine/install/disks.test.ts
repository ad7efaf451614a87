import t from 'tap'
import { describeDisk, parseDisks, takeDisk, takeSmallest } from './disks.ts'

const GIB = 2 ** 30
const none = { model: null, serial: null, fstype: null, label: null, partlabel: null, pttype: null }
const device = (name: string, type: string, more: object = {}) => ({
  name,
  path: `/dev/${name}`,
  type,
  size: 8 * GIB,
  ro: false,
  rm: false,
  'log-sec': 512,
  ...none,
  mountpoints: [null],
  ...more,
})
const disksOf = (...blockdevices: object[]) => parseDisks(JSON.stringify({ blockdevices }))
const need = { size: 2 * GIB, overwrites: false }
const all = { ...need, overwrites: true }
const uefi = { ...all, isUefi: true }

/** Returns the message with which a disk is refused. */
function refused(run: () => unknown): string {
  try {
    run()
    return 'taken'
  } catch (error) {
    return (error as Error).message
  }
}

t.test('an empty disk is taken, and told as people know it', async t => {
  const disks = disksOf(device('vda', 'disk', { model: 'Fast disk ', serial: '77' }), device('sr0', 'rom'))
  t.equal(describeDisk(takeDisk(disks, '/dev/vda', need)), '/dev/vda, 8192 MiB, Fast disk, serial 77, empty')
})

t.test('a disk that cannot be taken is told with the reason', async t => {
  const told = (disk: object, needed = all) => refused(() => takeDisk(disksOf(disk), '/dev/sda', needed))
  t.equal(told(device('sda', 'disk', { ro: true })), '/dev/sda is read-only')
  t.equal(told(device('sda', 'disk', { 'log-sec': 520 })), '/dev/sda has sectors of 520 bytes')
  const large = device('sda', 'disk', { 'log-sec': 4096 })
  t.equal(told(large), '/dev/sda has sectors of 4096 bytes, which a BIOS cannot start from')
  t.equal(told(large, uefi), 'taken')
  t.match(told(device('sda', 'disk', { size: GIB })), 'too small: it has 1024 MiB, and 2048 are needed')
  const parted = (child: object) => device('sda', 'disk', { pttype: 'gpt', children: [child] })
  const mounted = parted(device('sda1', 'part', { fstype: 'ext4', mountpoints: [null, '/data'] }))
  t.equal(told(mounted), '/dev/sda is in use: sda1 is mounted at /data')
  t.match(told(parted(device('sda2', 'part', { mountpoints: ['[SWAP]'] }))), 'sda2 is swap')
  t.match(
    told(parted(device('sda6', 'part', { mountpoints: ['/state', '/var'] }))),
    /: this system runs from it$/,
  )
  const origin = device('orlop-origin', 'dm', { mountpoints: ['/state', '/var'] })
  t.match(told(parted(device('sda6', 'part', { children: [origin] }))), /: this system runs from it$/)
  const volume = device('data-one', 'lvm')
  const physical = device('sda3', 'part', { fstype: 'LVM2_member', children: [volume] })
  t.equal(told(parted(physical)), '/dev/sda is in use: lvm data-one uses it')
  const idle = parted(device('sda3', 'part', { fstype: 'ext4', partlabel: 'STATE' }))
  t.equal(told(idle, need), '/dev/sda is not empty: a partition table (gpt), ext4 STATE on sda3')
  t.equal(told(idle), 'taken', 'with --overwrite')
  t.match(
    refused(() => takeDisk(disksOf(idle), '/dev/sda3', all)),
    '/dev/sda3 is a partition',
  )
  t.equal(
    refused(() => takeDisk(disksOf(idle), '/dev/sdb', all)),
    '/dev/sdb is not a disk',
  )
})

t.test('the smallest disk that will do is neither a stick nor a disc, and is large enough', async t => {
  const disks = disksOf(
    device('sda', 'disk', { size: 3 * GIB, rm: true }),
    device('sdb', 'disk', { size: 3 * GIB, fstype: 'iso9660', label: 'ORLOP' }),
    device('sdc', 'disk', { size: GIB }),
    device('sdd', 'disk', { size: 9 * GIB }),
    device('sde', 'disk', { size: 5 * GIB }),
    device('sdf', 'disk', { size: 4 * GIB, pttype: 'dos' }),
    device('zram0', 'disk', { size: 2 * GIB }),
  )
  t.equal(takeSmallest(disks, need).path, '/dev/sde')
  t.equal(takeSmallest(disks, all).path, '/dev/sdf')
  const large = disksOf(device('nvme0n1', 'disk', { size: 3 * GIB, 'log-sec': 4096 }))
  t.equal(takeSmallest([...large, ...disks], uefi).path, '/dev/sdf', 'large sectors come last')
  t.equal(takeSmallest(large, uefi).path, '/dev/nvme0n1')
  t.match(
    refused(() => takeSmallest(disksOf(device('sdc', 'disk', { size: GIB })), need)),
    /no suitable disk: .*sdc is too small/,
  )
  t.match(
    refused(() => takeSmallest([], need)),
    'disks found: none',
  )
})
