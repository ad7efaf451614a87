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
