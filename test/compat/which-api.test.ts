// etcdctl without ETCDCTL_API against the original, which can be without v2, and keeps the users of its APIs apart.

import t from 'tap'
import { patience } from '../lib/pace.ts'
import { ownClient, runLine } from './lib/client.ts'
import { findOriginalsV3 } from './lib/programs.ts'
import { startServer } from './lib/server.ts'

t.setTimeout(patience(60_000))
const originals = await findOriginalsV3()

t.test('a server without v2 gets v3', async t => {
  const server = await startServer(originals.server, [])
  t.teardown(() => server.stop())
  const run = (line: string) => runLine(ownClient, line, { ETCDCTL_ENDPOINTS: server.client })
  await run('put foo bar')
  t.strictSame(await run('get foo'), { out: 'foo\nbar\n', err: '', status: 0 })
  t.strictSame(await run('get missing'), { out: '', err: '', status: 0 })
  t.match((await run('member list')).out, /^\w+, started, default, /)
  let isOver = false
  const watching = run('$^3 watch foo').finally(() => (isOver = true))
  while (!isOver) await run('put foo new')
  t.match(await watching, { out: /^(PUT\nfoo\nnew\n)+$/, err: /^$/, status: 0 })
  await run('user add root:secret')
  t.strictSame(await run('auth enable'), { out: 'Authentication Enabled\n', err: '', status: 0 })
  t.strictSame(await run('get foo'), { out: '', err: 'Error: etcdserver: user name is empty\n', status: 1 })
})

t.test("v2's auth enable says that v3 is still open", async t => {
  const server = await startServer(originals.server, ['--enable-v2', '--bcrypt-cost=4'])
  t.teardown(() => server.stop())
  const run = (line: string) => runLine(ownClient, line, { ETCDCTL_ENDPOINTS: server.client })
  await run('user add root:secret')
  t.match(await run('auth enable'), {
    status: 0,
    err: /^warning: the v3 API .* still open.*ETCDCTL_API=3\n$/,
  })
  t.equal((await run('-u root:secret user list')).out, 'root\n')
})
