// The watch of Go's client, with users, while its member restarts as it does for every update.

import { execFile, spawn } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { ownFolder, Place, until } from '../etcd/lib/program.ts'
import { patience } from '../lib/pace.ts'
import { findOriginalsV3 } from './lib/programs.ts'

t.setTimeout(patience(120_000))
const { etcdctl } = await findOriginalsV3()

t.test("the original's etcdctl watch outlives a clean stop", { timeout: patience(100_000) }, async t => {
  const place = new Place('n1', await ownFolder(t))
  const start = async () => {
    const etcd = place.start(t, ['--bcrypt-cost=4'])
    await etcd.says('ready to serve client requests')
    return etcd
  }
  const flags = ['--endpoints', place.clientUrl, '--user', 'root:pw']
  const run = (...words) => promisify(execFile)(etcdctl, words)
  let etcd = await start()
  await run(...flags.slice(0, 2), 'user', 'add', 'root:pw')
  await run(...flags.slice(0, 2), 'auth', 'enable')
  const watch = spawn(etcdctl, [...flags, 'watch', '--rev=1', 'w'])
  t.teardown(() => watch.kill())
  let heard = ''
  for (const stream of [watch.stdout, watch.stderr]) stream.on('data', text => (heard += text))
  for (const round of ['first', 'second', 'third']) {
    await run(...flags, 'put', 'w', round)
    await until('the event', () => heard.includes(round) || watch.exitCode !== null)
    if (!t.match(heard, round)) return
    etcd.signal('SIGTERM')
    await etcd.ended()
    etcd = await start()
  }
})
