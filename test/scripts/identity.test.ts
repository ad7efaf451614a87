import t from 'tap'
import { FolderMachine } from './machine.ts'

const CHANGE = 'usr/lib/orlop/change-identity'
const OLD = '12345678-9abc-def0-1111-222233334444'
const NEW = 'aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee'
const ORIGINAL = {
  'identity/uuid': `${OLD}\n`,
  'etc.upper/machine-id': 'id',
  'etc.upper/ssh/ssh_host_ed25519_key': 'key',
  'etc.upper/hostname': 'web',
  'var/lib/docker/engine-id': 'engine',
  'var/lib/mesh/key': 'tunnel',
}

function original(t) {
  const files = Object.entries(ORIGINAL).map(([path, text]) => [`state/${path}`, text])
  return new FolderMachine(t, { ...Object.fromEntries(files), 'bin/systemctl': '#!/bin/sh\n' })
}

/** The files of STATE, without the identities that were set aside. */
const inUse = machine =>
  Object.keys(machine.files('state'))
    .filter(path => !path.includes('former'))
    .toSorted()
const CLONED = ['etc.upper/hostname', 'identity/cloned', 'identity/uuid']

t.test('a clone loses its identity and can have it back, wherever the power is cut', async t => {
  for (let cut = 1, isCut = true; isCut; cut++) {
    const machine = original(t)
    isCut = machine.run(CHANGE, [NEW], { CUT: String(cut) }).status === null
    machine.run(CHANGE, [NEW])
    t.strictSame(inUse(machine), CLONED, `cut ${cut}`)
    machine.write({ 'state/etc.upper/machine-id': 'of the clone' })
    t.equal(machine.run('usr/bin/orlop-identity', ['restore']).status, 0)
    isCut = machine.run(CHANGE, [NEW], { CUT: String(cut) }).status === null || isCut
    machine.run(CHANGE, [NEW])
    t.strictSame(machine.files('state'), { ...ORIGINAL, 'identity/uuid': `${NEW}\n` }, `restored, cut ${cut}`)
  }
})

t.test('a disk that returns to its machine has its identity again', async t => {
  const machine = original(t)
  machine.run(CHANGE, [NEW])
  t.equal(machine.run(CHANGE, [OLD]).said, 'this machine has its former machine id and host key again')
  t.strictSame(machine.files('state'), ORIGINAL)
})

t.test('the same UUID in the other byte order is not a clone', async t => {
  const machine = original(t)
  t.strictSame(machine.run(CHANGE, ['78563412-bc9a-f0de-1111-222233334444']), { status: 0, said: '' })
  t.strictSame(inUse(machine), Object.keys(ORIGINAL).toSorted())
  t.match(machine.run('usr/bin/orlop-identity', ['restore']), { status: 1, said: /has no former identity/ })
})

t.test('etcd refuses the data of the original, in any folder', async t => {
  const machine = original(t)
  machine.write({ 'mnt/etcd/member/wal': '', 'sys/class/tty/console/active': 'tty0\n' })
  const check = folder => machine.run('usr/lib/orlop/check-etcd-data', [], { ETCD_DATA_DIR: folder })
  t.equal(check('/mnt/etcd').status, 0)
  machine.run(CHANGE, [NEW])
  t.match(check('/mnt/etcd'), { status: 1, said: /^etcd does not start: \/mnt\/etcd\/member belongs/ })
  t.equal(check('/mnt/empty').status, 0)
  t.equal(check('/mnt/etcd').status, 0, 'later data is its own')
})
