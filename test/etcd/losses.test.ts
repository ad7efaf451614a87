// A start with a missing or foreign folder ends with one line, and changes nothing.

import { hash } from 'node:crypto'
import { cpSync, globSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { backUpData } from '../../daemons/etcd/backup/host/copy.ts'
import { bootstrap } from '../../daemons/etcd/cluster/host/bootstrap.ts'
import { DataFolder } from '../../daemons/etcd/cluster/host/data.ts'
import { mayForce } from '../../daemons/etcd/cluster/host/force.ts'
import { riskNotices } from '../../daemons/etcd/config/idle.ts'
import { readStart } from '../../daemons/etcd/config/read.ts'
import { defragmentData } from '../../daemons/etcd/offline/host/defragment.ts'
import { settingsOf } from '../../daemons/etcd/server/member-options.ts'
import { ownFolder, Place } from './lib/program.ts'
import { b64, CHEAP, enableAuth, logIn, must, outcome, serving } from './v3-users/members.ts'

/** An open log prepares its next, empty segment under a temporary name. */
const isData = (path: string) => !path.endsWith('.tmp')

const top = await ownFolder(t)
const kept = join(top, 'kept')
const place = new Place('d', kept)
const flags = [
  '--initial-cluster',
  place.entry,
  '--wal-dir',
  join(kept, 'w'),
  '--snapshot-count',
  '5',
  ...CHEAP,
]
const first = place.start(t, flags)
await serving(place)
cpSync(join(kept, 'w'), join(top, 'early'), { recursive: true, filter: isData })
await place.set('/k', 'v2')
for (let n = 0; n < 12; n++) await must(place, 'kv/put', { key: b64('k'), value: b64('v3') })
await enableAuth(place)
const token = await logIn(place, 'root')
first.signal('SIGTERM')
await first.ended()

const work = join(top, 'work')
const [dataDir, walDir] = [join(work, 'd'), join(work, 'w')]
const { config } = readStart([...place.flags, ...flags], {}, undefined, '')
const data = new DataFolder(dataDir, walDir)
const start = () => bootstrap({ config, data, resolver: {}, log: () => {} })
const defragment = () => defragmentData(dataDir, walDir)
const backUp = (from: string, backupDir: string) =>
  backUpData({ dataDir: join(from, 'd'), walDir: join(from, 'w'), backupDir, backupWalDir: '' }, () => {})

function remove(...patterns: string[]): void {
  for (const path of globSync(patterns, { cwd: work })) rmSync(join(work, path), { recursive: true })
}

function copyWithout(...patterns: string[]): void {
  rmSync(work, { recursive: true, force: true })
  cpSync(kept, work, { recursive: true, filter: isData })
  remove(...patterns)
}

async function refuses(t, act: () => Promise<unknown>, line: RegExp): Promise<void> {
  const hashes = () =>
    globSync(join(work, '**'))
      .filter(isData)
      .sort()
      .map(path => [path, statSync(path).isFile() && hash('sha1', readFileSync(path))])
  const before = hashes()
  await t.rejects(act(), line)
  t.strictSame(hashes(), before)
}

t.test('data without its log', async t => {
  for (const rest of ['*', 'pair-*', 'snap', 'v3']) {
    copyWithout('w/*', `d/member/!(${rest})`)
    await refuses(t, start, /d holds a member's data, but \S+w holds no log/)
  }
  copyWithout('w', 'd/member/{pair-*,v3,snap/*}')
  await refuses(t, start, /holds no log/)
})

t.test('a log without its data', async t => {
  copyWithout('d/*')
  await refuses(t, start, /w holds a log, but \S+d holds no member's data/)
  copyWithout('d/member/v3')
  await refuses(t, defragment, /seg is missing/)
})

t.test('a log of other data', async t => {
  copyWithout('d')
  await backUp(kept, dataDir)
  for (const act of [start, defragment, () => backUp(work, join(work, 'backup'))])
    await refuses(t, act, /does not belong .*it lacks the file pair-/)
  remove('d/member/pair-*')
  await refuses(t, start, /does not belong .*member \w+ of cluster \w+ wrote it/)
  await data.writeOrigin({ id: 'a', clusterId: 'c', founders: [], peers: [] })
  await refuses(t, start, /wrote it/)
})

t.test('an old copy of the log', async t => {
  copyWithout('w')
  cpSync(join(top, 'early'), walDir, { recursive: true })
  await refuses(t, defragment, /w is older than \S+\.snap/)
})

t.test('an interrupted first start goes on, and an interrupted restore does not start empty', async t => {
  copyWithout('w', 'd/*')
  mkdirSync(join(dataDir, 'member.partial'))
  await refuses(t, start, /has not finished/)
  remove('d/*')
  const role = await start()
  mkdirSync(data.snapFolder)
  t.strictSame(await start(), role)
})

t.test('a Config without the fields of v3 has their defaults', async t => {
  const { v3: _v3, snapshotCatchUp: _count, listenClientHttpUrls: _urls, tlsVersions: _tls, ...old } = config
  t.strictSame([riskNotices(old), settingsOf(old)], [[], settingsOf(config)])
})

t.test('--auth-token jwt without keys serves v2, and lets nobody into v3', async t => {
  const program = place.start(t, [...flags, '--auth-token', 'jwt'])
  await program.says(/W \| auth: --auth-token needs a sign-method.*refuses the logins/)
  await serving(place)
  t.equal(await place.get('/k'), 'v2')
  t.not(await outcome(place, 'auth/authenticate', { name: 'root', password: 'pw' }), 'ok')
  const unsigned = [{ alg: '' }, { username: 'root', revision: 1, exp: 2 ** 40 }, {}]
    .map(part => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  const answers = [undefined, token, unsigned].map(one => outcome(place, 'kv/range', { key: b64('k') }, one))
  t.strictSame(await Promise.all(answers), ['user name is empty', 'invalid auth token', 'invalid auth token'])
})

t.test('--force-new-cluster that is left in a unit removes no member', async t => {
  const alone = new Place('forced', top)
  const forced = ['--force-new-cluster']
  await backUp(kept, alone.folder)
  const once = alone.start(t, forced)
  await once.says('advertised the peer URLs')
  const peerURLs = [`http://${alone.address}:2381`]
  await must(alone, 'cluster/member/add', { peerURLs, isLearner: true }, await logIn(alone, 'root'))
  await once.kill()
  await alone.start(t, forced).says('ready to serve')
  const { members } = await must(alone, 'cluster/member/list', {}, await logIn(alone, 'root'))
  t.equal(members.length, 2)
})

t.test('--force-new-cluster that was refused does not act when the others fall silent', async t => {
  const places = ['left', 'right'].map(name => new Place(name, top))
  const cluster = ['--initial-cluster', places.map(({ entry }) => entry).join()]
  const [left, right] = places.map(place => place.start(t, cluster))
  await Promise.all([left.says('ready to serve'), right.says('ready to serve')])
  await left.kill()
  const forcing = () => mayForce(new DataFolder(places[0].folder, ''), undefined, line => t.comment(line))
  await t.rejects(forcing(), /refused while other members answer: right/)
  await right.kill()
  t.equal(await forcing(), false)
})
