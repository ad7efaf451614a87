import { readdir, readlink } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { Status } from '#lib/grpc/status.ts'
import { put, V3World } from '../../../../test/lib/etcd/member/v3.ts'
import { set } from '../../../../test/lib/etcd/member/world.ts'
import { nodeDisk } from '../../host/disk.ts'
import type { SnapshotExport } from '../../member/service-v3.ts'
import { type MemberState, readState } from '../state.ts'
import { backUpData } from './copy.ts'
import { type RestorePlan, restoreSnapshot, snapshotStatus } from './restore.ts'
import { answerOf } from './target.ts'

const FOUNDERS = ['d4', 'e5'].map(id => ({ id, name: id, peerUrls: [`http://${id}:2380`] }))

/** `exported` returns the export of this moment, while the member goes on writing. */
function exported(world: V3World): Buffer {
  const node = world.leader()
  const stream = world.answer<SnapshotExport | Status>(done => {
    node.member!.v3.exportSnapshot(done)
    node.member!.write(set('later', 'not in it'), () => {})
  }) as SnapshotExport
  const pieces: Uint8Array[] = []
  for (;;) {
    const piece = world.answer<Uint8Array | undefined | Status>(done => stream.next(done))
    if (piece === undefined || piece instanceof Status) break
    pieces.push(piece)
  }
  stream.close()
  const bytes = Buffer.concat(pieces)
  if (bytes.length !== stream.totalBytes) throw new Error(`${bytes.length} of ${stream.totalBytes} bytes`)
  return bytes
}

function planOf(t: Test, more: Partial<RestorePlan> = {}): RestorePlan {
  return {
    dataDir: t.testdir(),
    walDir: '',
    origin: { id: 'd4', clusterId: 'c2', founders: FOUNDERS },
    ...more,
  }
}

async function stateOf(t: Test, dataDir: string): Promise<MemberState> {
  const folders = { wal: join(dataDir, 'member/wal'), snap: join(dataDir, 'member/snap') }
  const state = await answerOf<MemberState>(done => readState(nodeDisk(), folders, t.fail.bind(t), done))
  t.teardown(() => new Promise<void>(done => state.machine.v3.store.close(done)))
  return state
}

const world = new V3World(['a1'])
world.write(world.leader(), set('old', 'v2'))
const withoutV3 = exported(world)
world.write(world.leader(), { type: 'delete', path: '/1/later', dir: false, recursive: false })
world.fill(world.leader(), 50)
world.change(world.leader(), put('leased', 'value', world.grant(world.leader(), 60, 5n)))
world.change(world.leader(), { type: 'users', action: 'addRole', role: 'reader' })
world.change(world.leader(), { type: 'compact', revision: 10 })
world.change(world.leader(), { type: 'alarm', isRaised: true, member: 'a1', alarm: 'nospace' })
const hash = world.hash(world.leader())
const bytes = exported(world)
const source = { name: 'backup.db', bytes: [bytes.subarray(0, 30), bytes.subarray(30), Buffer.alloc(32)] }

t.test('an export says what it is, and its status needs no data directory', async t => {
  t.equal(bytes.toString('latin1', 0, 22), 'orlop etcd snapshot 1\n')
  t.equal(bytes.length % 512, 0)
  const scratch = t.testdir()
  t.strictSame(await snapshotStatus(source, { scratch }), {
    ...hash,
    newestRevision: 52,
    keys: 11,
    sizeBytes: bytes.length,
  })
  t.strictSame(await readdir(scratch), [])
})

t.test('a restore has all data under new ids, and so has a backup of it', async t => {
  const plan = planOf(t)
  t.equal(await restoreSnapshot(source, plan), 52)
  const backupDir = join(plan.dataDir, 'copy')
  await backUpData({ dataDir: plan.dataDir, walDir: '', backupDir, backupWalDir: '' }, t.fail.bind(t))
  const restored = await stateOf(t, plan.dataDir)
  t.strictSame(restored.identity, { member: 'd4', cluster: 'c2' })
  restored.machine.refreshRoster({ voters: [], learners: [] })
  t.strictSame(
    restored.machine.roster.members.map(({ id }) => id),
    ['d4', 'e5'],
  )
  for (const { machine } of [restored, await stateOf(t, backupDir)]) {
    t.strictSame(await new Promise(done => machine.v3.store.hash(0, done)), hash)
    t.strictSame(machine.v3.store.alarms, [], 'the alarms were those of the old members')
    t.strictSame([machine.v3.store.keysOf(5n), machine.v3.users.roleNames()], [['leased'], ['reader']])
    t.match([machine.store.read('/1/old'), machine.store.read('/1/later')], [{ value: 'v2' }, { code: 100 }])
  }
  await t.rejects(restoreSnapshot(source, plan), /member already exists: give another --data-dir/)
})

t.test('a restore raises the revision and marks it compacted', async t => {
  const plan = planOf(t, { bumpRevision: 1000, markCompacted: true })
  await restoreSnapshot(source, plan)
  const { store } = (await stateOf(t, plan.dataDir)).machine.v3
  t.strictSame([store.revision, store.compactRevision, store.statistics.keys], [1052, 1052, 11])
})

t.test('a restore of v2 alone stores nothing of v3', async t => {
  const plan = planOf(t)
  await restoreSnapshot({ name: 'v2.db', bytes: [withoutV3] }, plan)
  t.match((await readdir(join(plan.dataDir, 'member'))).sort().join(), /^pair-\w+,snap,wal$/)
  t.equal((await stateOf(t, plan.dataDir)).machine.v3.isUsed, false)
})

t.test('damage gets one line, and leaves nothing', async t => {
  const plan = planOf(t)
  const flipped = (at: number): Buffer => Buffer.from(bytes).fill(bytes[at]! ^ 2, at, at + 1)
  const cases: [Buffer, string][] = [
    [Buffer.alloc(0), 'it is not a snapshot of this etcd'],
    [flipped(20), 'it is of a newer version'],
    [flipped(40), 'its head is damaged'],
    [flipped(100), 'its v2 keys or its users are damaged'],
    [flipped(bytes.length - 2000), '.* is corrupt'],
    [bytes.subarray(0, -2000), 'it is cut off'],
  ]
  for (const [damaged, why] of cases) {
    const message = new RegExp(`^cannot use the snapshot bad.db: ${why}.*$`)
    await t.rejects(restoreSnapshot({ name: 'bad.db', bytes: [damaged] }, plan), {
      name: 'UserError',
      message,
    })
    t.strictSame(await readdir(plan.dataDir), [])
  }
})

t.test('a separate log is written into its folder, and never over another log', async t => {
  const plan = planOf(t)
  const top = t.testdir({
    disk: { 'lost+found': {}, 'wal.partial': { left: '' } },
    link: t.fixture('symlink', 'disk'),
  })
  const walDir = join(top, 'link')
  const listed = async () => (await readdir(join(top, 'disk'))).sort().join()
  await t.rejects(restoreSnapshot({ name: 'empty', bytes: [] }, { ...plan, walDir }), /empty/)
  t.equal(await listed(), 'lost+found')
  await restoreSnapshot(source, { ...plan, walDir })
  const files = await listed()
  t.match(files, /^[\d-]+\.wal,.*lost\+found,pair-\w+$/)
  await t.rejects(
    restoreSnapshot(source, { ...plan, dataDir: join(top, 'other'), walDir }),
    /link is not empty/,
  )
  t.strictSame([await readlink(walDir), await listed()], ['disk', files])
})
