// The commands of v3 that a script cannot compare: those that run for long, or need a process, files or several members.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import { ownClient, runLine } from '../compat/lib/client.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'
import { ownFolder, Place, until } from './lib/program.ts'
import { get, put, startOne, tlsFlags } from './v3/lib.ts'

t.setTimeout(patience(180_000))
const FOLDER = join(import.meta.dirname, '../../daemons/etcdctl')
const { place, client } = await startOne(t, ['--bcrypt-cost=4'])
const env = { ETCDCTL_ENDPOINTS: place.clientUrl, ETCDCTL_COMMAND_TIMEOUT: '1m' }
const run = (line: string, more: Record<string, string> = {}, input = '') =>
  runLine(ownClient, line, { ...env, ...more }, input)

function start(t: Test, words: string[], program = 'main.ts') {
  const child = spawn(process.execPath, [join(FOLDER, program), ...words], {
    env: { ...env, PATH: process.env.PATH },
  })
  t.teardown(() => void child.kill('SIGKILL'))
  const status = once(child, 'exit').then(([code]) => code)
  const answer = async () => {
    const [out, err] = await Promise.all([text(child.stdout), text(child.stderr)])
    return { out, err, status: await status }
  }
  return { child, status, answer }
}

t.test('a pipe gets all of a large answer', async t => {
  await put(client, 'large', 'x'.repeat(1_000_000))
  const { out, status } = await start(t, ['get', 'large']).answer()
  t.strictSame([out.length, status], [1_000_007, 0])
})

t.test('a lock is held until SIGTERM, and then passed on', async t => {
  const holder = start(t, ['lock', 'm'])
  await once(holder.child.stdout, 'data')
  const waiting = run('lock m echo mine')
  await until(
    'a second key',
    async () => /"Count" : 2/.test((await run('get m/ --prefix -w fields')).out) || undefined,
  )
  holder.child.kill('SIGTERM')
  t.equal(await holder.status, 0)
  t.strictSame(await waiting, { out: 'mine\n', err: '', status: 0 })
})

t.test('a new password is asked for twice', async t => {
  for (const [input, status] of [
    ['a\nb\n', 128],
    ['a\n', 128],
    ['a\na\n', 0],
  ] as const) {
    const adding = start(t, ['user', 'add', 'joe', '--interactive'])
    adding.child.stdin.end(input)
    t.equal((await adding.answer()).status, status, JSON.stringify(input))
  }
})

t.test('progress, and the words of a transaction that the original cannot read', async t => {
  t.match((await run('$^1 watch -i', {}, 'watch k\nprogress\n')).out, /^progress notify: \d+\n$/)
  const lease = (await run('lease grant 100')).out.split(' ')[1]
  await run(`put leased v --lease ${lease}`)
  const input = `lease("leased") = "${lease}"\n\nput 'a b' 'c\\n'\nget "a b" --min-mod-rev 1\n\n\n`
  t.equal((await run('txn', {}, input)).out, 'SUCCESS\n\nOK\n\na b\nc\\n\n')
})

t.test('a mirror copies in pages, and then follows', async t => {
  const keys = Array.from({ length: 1100 }, (_, index) => `from/${index}`)
  await Promise.all(keys.map(key => put(client, key, key)))
  const mirror = start(t, ['make-mirror', place.clientUrl, '--prefix', 'from/', '--dest-prefix', 'to/'])
  const counted = (count: number) =>
    until(
      `${count} keys`,
      async () =>
        (await run('get to/ --prefix --count-only -w fields')).out.endsWith(`: ${count}\n`) || undefined,
    )
  await counted(1100)
  t.equal(await get(client, 'to/999'), 'from/999')
  await run('del from/ --prefix')
  await put(client, 'from/last', 'one')
  await until('the last change', () => get(client, 'to/last'))
  await counted(1)
  mirror.child.kill('SIGINT')
  t.equal(await mirror.status, 130)
})

t.test('a check refuses a prefix with keys, and leaves none of its own', async t => {
  t.match(await run('check perf --prefix large'), { status: 3, err: /has keys/ })
  const { out } = await run('check perf --duration 500ms --auto-compact --auto-defrag')
  t.match(
    out,
    /^Compacting.*\nCompacted.*\nDefragmenting.*\nDefragmented.*\n.*Throughput.* [1-9]\d* writes\/s\n.*\n.*\n(PASS|FAIL)\n$/,
  )
  t.match((await run('check datascale')).out, /\nPASS: Approximate system memory used : -?[\d.]+ MB.\n$/)
  t.equal((await run('get /etcdctl-check --prefix')).out, '')
})

t.test('completion for bash', async t => {
  const { out } = await run('completion bash')
  const complete = (...words: string[]) => {
    const script = `${out}\nCOMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _etcdctl; echo "\${COMPREPLY[*]}"`
    return spawnSync('bash', ['-c', script, 'bash', 'etcdctl', ...words], { encoding: 'utf8' }).stdout
  }
  t.strictSame(
    [complete('l'), complete('--debug', 'lease', 'k'), complete('get', 'k', '--pre')],
    ['lease lock\n', 'keep-alive\n', '--prefix\n'],
  )
})

t.test('a snapshot is saved, checked and restored', async t => {
  const folder = await ownFolder(t)
  const file = join(folder, 'saved.db')
  const revision = await put(client, 'kept', 'yes')
  t.equal((await run(`snapshot save ${file}`)).status, 0)
  t.equal((await stat(file)).mode & 0o777, 0o600)
  const failed = await run(`snapshot save ${file}.2 --endpoints 127.0.0.1:1 --command-timeout 50ms`)
  t.strictSame([failed.status, await readdir(folder)], [5, ['saved.db']])
  const utility = (...words: string[]) => start(t, words, 'host/etcdutl.ts').answer()
  const status = await utility('snapshot', 'status', file, '-w', 'json')
  t.equal(JSON.parse(status.out).revision, Number(revision))
  const err = 'Deprecated: Use `etcdutl snapshot status` instead.\n\n'
  t.strictSame(await run(`snapshot status ${file} -w json`), { ...status, err })
  t.equal(
    (await utility('hashkv', file)).out.split(', ')[0],
    (await run('endpoint hashkv')).out.trim().split(', ')[1],
  )
  t.match(await run(`snapshot status ${folder}/absent`), { status: 1, err: /\n\nError: .*absent.*\n$/ })
  t.match(await run(`snapshot restore ${file} --bump-revision 5`), { status: 128, err: /--mark-compacted/ })
  const next = new Place('n2', folder)
  const dataDir = next.folder
  const cluster = `--name n2 --initial-cluster ${next.entry} --initial-advertise-peer-urls ${next.peerUrl}`
  const restore = `snapshot restore ${file} --data-dir ${dataDir} ${cluster} --bump-revision 1000 --mark-compacted`
  t.equal((await run(restore)).status, 0)
  t.match(await utility('defrag', '--data-dir', dataDir), { status: 0, err: /^defragmented / })
  await next.start(t, []).says('ready to serve client requests')
  const { header, kvs } = JSON.parse(
    (await run('get kept -w json', { ETCDCTL_ENDPOINTS: next.clientUrl })).out,
  )
  t.strictSame([header.revision, atob(kvs[0].value)], [Number(revision) + 1000, 'yes'])
})

t.test('TLS, by the flags of v3 or the variables of either API', async t => {
  const folder = await ownFolder(t)
  const secure = new Place('n1', folder, { client: 'https' })
  const flags = await tlsFlags(folder, 'server', testCertificate('server', { hosts: [secure.address] }))
  await secure.start(t, flags).says('ready to serve client requests')
  const [cert, key, ca] = (await tlsFlags(folder, 'ann', testCertificate('ann'))).map(
    flag => flag.split('=')[1]!,
  )
  const at = { ETCDCTL_ENDPOINTS: secure.clientUrl }
  const own = `--cert ${cert} --key ${key}`
  t.equal(
    (await run(`put k v ${own} --cacert ${ca}`, { ETCDCTL_ENDPOINTS: `${secure.address}:2379` })).out,
    'OK\n',
  )
  t.equal((await run(`get k ${own} --insecure-skip-tls-verify`, at)).out, 'k\nv\n')
  t.equal(
    (await run('get k', { ...at, ETCDCTL_CA_FILE: ca!, ETCDCTL_CERT_FILE: cert!, ETCDCTL_KEY_FILE: key! }))
      .out,
    'k\nv\n',
  )
  const v3 = { ...at, ETCDCTL_CACERT: ca!, ETCDCTL_CERT: cert!, ETCDCTL_KEY: key! }
  t.equal((await run('get k', v3)).out, 'k\nv\n')
  t.match((await run('member list', v3)).out, /, started, n1, /)
  t.match(await run(`get k ${own} --command-timeout 2s`, at), { status: 1, err: /unknown authority/ })
  t.match(await run(`get k --cacert ${ca} --command-timeout 2s`, at), {
    status: 1,
    err: /tls: .*certificate/,
  })
})

t.test('the lead moves; without a quorum, a key of v2 is still read', async t => {
  const folder = await ownFolder(t)
  const places = [new Place('a', folder), new Place('b', folder)]
  const programs = places.map(one =>
    one.start(t, ['--initial-cluster', places.map(({ entry }) => entry).join()]),
  )
  for (const program of programs) await program.says('ready to serve client requests')
  const both = { ETCDCTL_ENDPOINTS: places.map(({ clientUrl }) => clientUrl).join() }
  await until('v3', async () => (await run('put k v', both)).status === 0 || undefined)
  const follower = async () =>
    /, (\w+), [^,]+, [^,]+, false, false, /.exec((await run('endpoint status', both)).out)![1]
  // On a busy host a handover may miss the election timeout, or an election may undo it.
  const { before, out } = await until('a new leader', async () => {
    const before = await follower()
    const { out, status } = await run(`move-leader ${before}`, both)
    return status === 0 && (await follower()) !== before ? { before, out } : undefined
  })
  t.match(out, new RegExp(` to ${before}\n$`))
  await run('set /message Hello', both)
  await programs[1]!.kill()
  t.strictSame(await run('get /message', both), { out: 'Hello\n', err: '', status: 0 })
  t.match(await run('get /missing', both), { status: 4, err: /^Error: {2}100: Key not found/ })
  t.equal((await run('get k --consistency s', both)).out, 'k\nv\n')
  t.match(await run('endpoint status --cluster --command-timeout 2s', both), {
    status: 1,
    out: /^[^\n]+\n$/,
    err: /refused/,
  })
})

t.test("under v2's authentication, its keys are read as before", async t => {
  await run('set /message Hello')
  await run('user add root:secret')
  t.strictSame(
    await run('auth enable'),
    { out: 'Authentication Enabled\n', err: '', status: 0 },
    'v3 is closed too',
  )
  for (const line of [
    'get /message',
    '-u root:secret get /message',
    'ETCDCTL_USERNAME=root:secret get /message',
  ])
    t.strictSame(await run(line), { out: 'Hello\n', err: '', status: 0 }, line)
  t.equal((await run('put k v')).status, 1)
  t.equal((await run('ETCDCTL_USERNAME=root:secret put k v')).out, 'OK\n')
})
