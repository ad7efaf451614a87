import { symlinkSync } from 'node:fs'
import t, { type Test } from 'tap'
import { FolderMachine } from './machine.ts'

const GROWN = 'repart\nresize2fs\nSTATE has 200 MiB'

/** STATE starts at 1 MiB of a disk of 2 GiB, and has 200 MiB. */
function grow(t: Test, files: Record<string, string>, programs: Record<string, string> = {}): string {
  const machine = new FolderMachine(
    t,
    {
      'run/orlop/dev/state': '',
      'state/.grown': '0\n',
      'sys/class/block/other': '',
      'sys/vda/size': '4194304\n',
      'sys/vda/state/start': '2048\n',
      'sys/vda/state/size': '409600\n',
      ...files,
    },
    {
      'systemd-repart': 'echo repart',
      resize2fs: 'echo resize2fs',
      cryptsetup: ':',
      dd: 'echo $4',
      partx: ':',
      ...programs,
    },
  )
  symlinkSync('../../vda/state', `${machine.root}/sys/class/block/state`)
  return machine.run('usr/lib/orlop/grow-state').said
}

t.test('STATE leaves the room of a partition that is still to be made', async t => {
  const awaited = { 'run/orlop/awaited-partitions': '/dev/a\n/dev/b\n', 'dev/a': '' }
  t.equal(grow(t, {}), GROWN)
  t.match(grow(t, awaited), /^resize2fs\n.*\nSTATE keeps its size until \/dev\/b is made;/)
  t.equal(grow(t, { ...awaited, 'dev/b': '' }), GROWN)
  t.equal(grow(t, { 'run/orlop/state-lost': '' }), '', 'a lost STATE is not touched')
})

t.test('old superblocks are zeroed only between STATE and the next partition', async t => {
  const encrypted = { 'dev/mapper/orlop-state': '' }
  const one = `seek=${385 * 256}\n${GROWN}`
  t.equal(grow(t, { ...encrypted, 'sys/vda/data/start': '1024000\n' }), one)
  t.equal(grow(t, encrypted, { partx: 'echo 2048 1024000' }), one, 'even if the kernel does not know it')
  t.equal(grow(t, encrypted, { partx: 'false' }), '', 'and not if the table cannot be read')
})

t.test('the origin gets the new size before the file system on it', async t => {
  const programs = {
    blockdev: 'echo 777',
    cryptsetup: 'echo cryptsetup',
    dmsetup: 'echo "$*"',
    resize2fs: 'echo resize2fs $1',
    dd: ':',
  }
  const steps = (files: Record<string, string>) =>
    grow(t, { 'dev/mapper/orlop-origin': '', ...files }, programs).replaceAll(/\/\S+\//g, '')
  const rest = (device: string) => `reload orlop-origin --table 0 777 linear ${device} 0
resume --noudevsync --nolockfs orlop-origin
resize2fs orlop-origin
STATE has 200 MiB`
  t.equal(steps({}), `repart\n${rest('state')}`)
  t.equal(steps({ 'dev/mapper/orlop-state': '' }), `repart\ncryptsetup\n${rest('orlop-state')}`)
})

t.test('STATE neither grows under a snapshot nor waits for it', async t => {
  const snapshot = { 'state/snapshot.cow': '' }
  const postponed = 'STATE has a snapshot, and grows when that has ended'
  t.equal(grow(t, snapshot), postponed)
  t.equal(grow(t, snapshot, { flock: 'false' }), postponed)
  t.match(grow(t, {}, { flock: 'false' }), /^STATE is still growing after 600 seconds/)
})
