import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { FolderMachine } from './machine.ts'

const ROOMY = '100000 4096 5000'
const NO_BLOCKS = '8000 4096 5000'
const NO_INODES = '100000 4096 130'
const FAILING_CHECK = { 'etc/orlop/health.d/app': '#!/bin/sh\nexit 1\n' }

function machineWith(t, room, { failed = '', files = {} } = {}) {
  const plain = [
    'etc/a',
    'var/a',
    'home/a',
    'root/a',
    'run/orlop/dev/state',
    'run/containerd/containerd.sock',
  ]
  return new FolderMachine(
    t,
    {
      ...Object.fromEntries(plain.map(path => [path, ''])),
      'proc/cmdline': 'orlop.slot=a\n',
      'usr/lib/os-release': 'VERSION_ID=1.0.0\n',
      'dev/console': '',
      'sys/class/tty/console/active': 'tty0\n',
      'bin/journalctl': '#!/bin/sh\n',
      'bin/systemctl': `#!/bin/sh
        [ "$1" = is-active ] || { echo "systemctl $*"; exit; }
        shift; [ "$1" = --quiet ] && { [ "$2" != '${failed}' ]; exit; }
        for unit; do [ "$unit" = '${failed}' ] && echo failed || echo active; done`,
      ...files,
    },
    { stat: `echo ${room}`, slotctl: 'echo "slotctl $*"' },
  )
}

t.test('STATE is full of blocks or of inodes', async t => {
  const report = (room, files) => machineWith(t, room, { files }).run('usr/lib/orlop/state-full')
  t.strictSame(report(ROOMY), { status: 1, said: '' })
  t.match(report(NO_BLOCKS), { status: 0, said: /^STATE is full \(31 MiB free\)/ })
  t.match(report(NO_INODES), { status: 0, said: /^STATE is full \(130 inodes free\)/ })
  t.equal(report(NO_BLOCKS, { 'run/orlop/state-lost': '' }).status, 1, 'not a state in memory')
})

t.test('a full STATE excuses only the checks that need room', async t => {
  const status = (room, options) => machineWith(t, room, options).run('usr/lib/orlop/health').status
  for (const [options, isExcused] of [
    [{ failed: 'containerd.service' }, true],
    [{ files: FAILING_CHECK }, true],
    [{ failed: 'systemd-networkd.service' }, false],
    [{ failed: 'dbus.service' }, false],
    [{ files: { 'var/.orlop-health/folder': '' } }, false],
  ]) {
    const expected = [1, isExcused ? 0 : 1, isExcused ? 0 : 1]
    t.strictSame(
      [ROOMY, NO_BLOCKS, NO_INODES].map(room => status(room, options)),
      expected,
      JSON.stringify(options),
    )
  }
})

t.test('a write that finds no space is not a failure, on whichever disk', async t => {
  const machine = machineWith(t, ROOMY)
  symlinkSync('/dev/full', join(machine.root, 'home/.orlop-health'))
  t.strictSame(machine.run('usr/lib/orlop/health'), {
    status: 0,
    said: 'ignored, because its disk is full: /home can not be written',
  })
})

t.test("a unit of the administrator's that holds the boot back", async t => {
  const end = (room, failed) => machineWith(t, room, { failed }).run('usr/lib/orlop/boot-failed').said
  t.match(end(NO_BLOCKS), /slotctl mark-good\nignored, because STATE is full/)
  t.notMatch(end(NO_BLOCKS), /reboot/)
  t.match(end(ROOMY), /systemctl --force reboot/)
  t.match(end(NO_BLOCKS, 'orlop-health.service'), /systemctl --force reboot/)
})
