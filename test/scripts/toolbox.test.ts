// The removal of toolboxes, with a containerd that does not answer.

import { createHash } from 'node:crypto'
import t from 'tap'
import { withLock } from '#lib/host/flock.ts'
import { FolderMachine } from './machine.ts'

const BOXES = { 'debian:1/root/f': 'one', 'debian:12/root/f': 'two', 'r+fedora:1/root/f': 'three' }

function machineWith(t) {
  const files = Object.entries(BOXES).map(([path, text]) => [`var/lib/toolbox/${path}`, text])
  const machine = new FolderMachine(
    t,
    { ...Object.fromEntries(files), 'run/toolbox/store.lock': '' },
    { timeout: 'false' },
  )
  const run = (action, image) =>
    machine.run('usr/lib/orlop/toolbox/run', [action, image, 'root'], { ORLOP_TOOLBOX_ROOT: machine.root })
  return { root: machine.root, run, left: () => Object.values(machine.files('var/lib/toolbox')).sort() }
}

t.test('only the named toolbox is removed', async t => {
  const { run, left } = machineWith(t)
  t.match(run('remove', 'debian:2').said, /nothing to remove/)
  t.strictSame(run('remove', 'debian:1'), { status: 0, said: 'removed the toolbox of debian:1' })
  t.strictSame(left(), ['three', 'two'])
})

t.test('a toolbox that is in use stays', async t => {
  const { root, run, left } = machineWith(t)
  const hash = createHash('sha256').update('debian:12\n').digest('hex').slice(0, 32)
  const ran = await withLock(`${root}/run/toolbox/box-${hash}.lock`, async () =>
    run('remove-all', 'debian:1'),
  )
  t.match(ran, { status: 1, said: /debian:12 is in use/ })
  t.strictSame(left(), ['two'])
})
