import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { FolderMachine } from './machine.ts'

const STAYS = {
  'var/lib/coreos-install/user_data': 'installed',
  'var/lib/orlop/wiped/disk': 'record',
  'var/lib/update_engine/root.json': 'keys',
}
const IDENTITY = { 'etc.upper/machine-id': 'id', 'var/lib/docker/engine-id': 'engine' }
const ODD = 'var/opt/a [b]*'
const GOES = [
  'var/lib/docker/volumes/v',
  ODD,
  'var/opt/a b',
  'var/.hidden',
  'home/core/f',
  'etc.upper/app/f',
  'root/f',
]

function machineWith(t, files = {}, programs = {}) {
  const state = { ...STAYS, ...IDENTITY, ...Object.fromEntries(GOES.map(path => [path, 'old'])) }
  return new FolderMachine(
    t,
    {
      ...Object.fromEntries(Object.entries(state).map(([path, text]) => [`state/${path}`, text])),
      'run/orlop/dev/state': '',
      'usr/share/factory/var/factory': 'new',
      'bin/systemctl': '#!/bin/sh\ncase $1 in reboot | poweroff) echo "[$1]" ;; *) exit 3 ;; esac\n',
      'bin/coreos-cloudinit': '#!/bin/sh\n! grep wrong "$3"\n',
      ...files,
    },
    { slotctl: ':', jq: 'echo a a', journalctl: ':', curl: ':', logger: ':', ...programs },
  )
}

const ask = (machine, ...words) => machine.run('usr/bin/orlop-reset', words)

/** STATE after the initrd's work. Its `fill` takes /etc from install/. */
function afterReset(machine) {
  if ('install/reset' in machine.files('state')) machine.run('usr/lib/orlop/reset-state')
  const files = Object.entries(machine.files('state'))
    .map(([path, text]) => [
      path.replace('install/etc.upper', 'etc.upper'),
      text.replace(/^[0-9a-f]{32}\n$/, 'random'),
    ])
    .filter(([path]) => !path.startsWith('install/'))
  return Object.fromEntries(files)
}

const FRESH = { ...STAYS, 'var/factory': 'new', 'etc.upper/machine-id': 'random' }

t.test('a reset keeps what it is told to, and no more', async t => {
  const cases = [
    [[], {}],
    [['--keep-identity'], IDENTITY],
    [
      ['--keep', '/opt/a [b]*', '--keep=/etc/app/', '--keep', '/root/../home/core'],
      { [ODD]: 'old', 'etc.upper/app/f': 'old', 'home/core/f': 'old' },
    ],
    [
      ['--keep', '/var/lib/docker', '--keep', '/etc', '--template'],
      { 'var/lib/docker/volumes/v': 'old', 'etc.upper/app/f': 'old' },
    ],
  ]
  for (const [words, kept] of cases) {
    const machine = machineWith(t)
    t.match(ask(machine, ...words).said, words.includes('--template') ? /\[poweroff\]$/ : /\[reboot\]$/)
    t.strictSame(afterReset(machine), { ...FRESH, ...kept }, words.join(' '))
  }
})

t.test('a reset that is cut before any step ends reset', async t => {
  let cut = 1
  for (let isCut = true; isCut; cut++) {
    const machine = machineWith(t, {
      'state/install/reset': '/home/core/f\n',
      'state/install/var/lib/coreos-install/user_data': 'other',
    })
    isCut = machine.run('usr/lib/orlop/reset-state', [], { CUT: String(cut) }).status === null
    const expected = { ...FRESH, 'home/core/f': 'old', 'var/lib/coreos-install/user_data': 'other' }
    t.strictSame(afterReset(machine), expected, `cut ${cut}`)
  }
  t.ok(cut > 20)
})

t.test(
  "a machine without a record of wipes does not get the image's, which would allow them all",
  async t => {
    const machine = new FolderMachine(t, {
      'state/var/lib/old': '',
      'state/install/reset': '',
      'usr/share/factory/var/lib/orlop/wiped/filesystems.json': '',
      'usr/share/factory/var/factory': 'new',
    })
    t.strictSame(afterReset(machine), { 'var/factory': 'new', 'etc.upper/machine-id': 'random' })
  },
)

t.test('a link is removed, and never followed', async t => {
  const machine = machineWith(t, {
    'elsewhere/kept': '',
    'elsewhere/other': '',
    'state/install/reset': '/var/link/kept\n',
  })
  symlinkSync(join(machine.root, 'elsewhere'), join(machine.root, 'state/var/link'))
  t.strictSame(afterReset(machine), FRESH)
  t.strictSame(machine.files('elsewhere'), { kept: '', other: '' })
})

t.test('a refusal is one line, and changes nothing', async t => {
  const member = { 'var/lib/etcd/member/wal': '' }
  const elsewhere = { 'etc/default/etcd': 'ETCD_DATA_DIR="/mnt/e"\n', 'mnt/e/member/wal': '' }
  for (const [words, message, files, programs] of [
    [['--keep', '/var/nothing'], /--keep \/var\/nothing: no such file/],
    [['--keep', '/usr'], /a reset removes only files in/],
    [['--keep'], /--keep needs a value/],
    [['--kep'], /invalid argument '--kep'/],
    [['--template', '--keep-identity'], /one identity/],
    [['-c', '/nothing'], /not a file/],
    [[], /member of etcd; run 'etcdctl member remove /, member],
    [['--keep-identity'], /member of etcd/, elsewhere],
    [[], /the next boot starts slot b/, {}, { jq: 'echo a b' }],
    [[], /STATE cannot be mounted/, { 'run/orlop/state-lost': '' }],
  ]) {
    const machine = machineWith(t, files, programs)
    const before = machine.files('state')
    const { status, said } = ask(machine, ...words)
    t.match(said, message)
    t.strictSame([status > 0, said.split('\n').length, machine.files('state')], [true, 1, before])
  }
})

t.test('user data is validated, and --dry-run changes nothing', async t => {
  const machine = machineWith(t, { good: 'right', bad: 'wrong' })
  const before = machine.files('state')
  t.match(ask(machine, '-c', join(machine.root, 'bad')), {
    status: 1,
    said: /is invalid, and nothing was reset/,
  })
  t.match(ask(machine, '--dry-run'), { status: 0, said: /keeps \/var\/lib\/coreos-install\/user_data/ })
  t.strictSame(machine.files('state'), before)
  ask(machine, '-c', join(machine.root, 'good'))
  t.equal(afterReset(machine)['var/lib/coreos-install/user_data'], 'right')
})

t.test('a member of etcd may be reset once it was removed, or with its data and identity', async t => {
  const member = { 'var/lib/etcd/member/wal': '', 'state/var/lib/etcd/member/wal': '' }
  const journalctl = 'echo the member has been permanently removed from the cluster'
  t.equal(ask(machineWith(t, member, { journalctl })).status, 0)
  t.equal(ask(machineWith(t, member), '--keep-identity', '--keep', '/var/lib/etcd').status, 0)
  t.equal(ask(machineWith(t, member), '--force').status, 0)
})

t.test('the keys of data disks outlast a reset, but are in no template', async t => {
  const files = { 'state/etc.upper/luks/data': 'key' }
  // This is the request of orlop.reset=1.
  const locked = machineWith(t, { ...files, 'state/install/reset': '' })
  t.strictSame(afterReset(locked), { ...FRESH, 'etc.upper/luks/data': 'key' })
  const template = machineWith(t, files)
  t.match(ask(template, '--dry-run').said, 'keeps /etc/luks')
  t.match(ask(template, '--template').said, 'warning: the keys of encrypted data disks are removed')
  t.strictSame(afterReset(template), FRESH)
})

t.test('a STATE that has lost its var does not get the record of a new machine', async t => {
  const machine = new FolderMachine(t, {
    'state/etc.upper/f': '',
    'state/install/reset': '',
    'usr/share/factory/var/factory': 'new',
    'usr/share/factory/var/lib/orlop/wiped/filesystems.json': 'complete',
  })
  t.strictSame(afterReset(machine), { 'var/factory': 'new', 'etc.upper/machine-id': 'random' })
})
