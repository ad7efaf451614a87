import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import t, { type Test } from 'tap'
import { CancelledError, ClusterError, DeadlineError, EndpointError } from './errors.ts'
import { EtcdClient } from './host/client.ts'

type Answer = (request: IncomingMessage, response: ServerResponse, body: string) => void

/** Starts a server for one test. `seen` collects its requests. */
async function serve(t: Test, answer: Answer) {
  const seen: string[] = []
  const sockets = new Set<Socket>()
  const server = createServer((request, response) => {
    let body = ''
    request.setEncoding('utf8').on('data', chunk => {
      body += chunk
    })
    request.on('end', () => {
      seen.push(`${request.method} ${request.url} ${body}`.trim())
      answer(request, response, body)
    })
  })
  server.on('connection', socket => sockets.add(socket))
  await new Promise<void>(resolve => {
    server.listen(0, '127.0.0.1', resolve)
  })
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, seen, sockets }
}

function open(
  t: Test,
  endpoints: string[],
  options: Partial<ConstructorParameters<typeof EtcdClient>[0]> = {},
) {
  const client = new EtcdClient({ endpoints, ...options })
  t.teardown(() => client.close())
  return client
}

const OK: Answer = (_, response) => {
  response.setHeader('X-Etcd-Index', '9')
  response.end('{"action":"get","node":{"key":"/k","value":"v","modifiedIndex":9,"createdIndex":9}}\n')
}
const NO_LEADER: Answer = (_, response) => {
  response.statusCode = 500
  response.end('{"errorCode":300}')
}
/** Nobody listens there: port 1 of this machine needs root. */
const NOBODY = 'http://127.0.0.1:1'

t.test('the next endpoint serves, and is asked first from then on', async t => {
  const broken = await serve(t, NO_LEADER)
  const good = await serve(t, OK)
  const client = open(t, [NOBODY, broken.url, good.url])
  t.match(await client.keys.get('/k'), { index: 9, node: { value: 'v' } })
  await client.keys.set('/k', 'x')
  t.equal(broken.seen.length, 1)
  t.strictSame(good.seen, [
    'GET /v2/keys/k?quorum=false&recursive=false&sorted=false',
    'PUT /v2/keys/k value=x',
  ])
  t.equal(good.sockets.size, 1, 'over one connection')
})

t.test('what may not be done twice goes to one endpoint', async t => {
  const broken = await serve(t, NO_LEADER)
  const good = await serve(t, OK)
  const client = open(t, [broken.url, good.url])
  await t.rejects(client.keys.delete('/k'), EndpointError)
  t.equal(good.seen.length, 0)
  await client.keys.create('/k', 'v')
  t.equal(broken.seen.length, 1, 'but the next request goes to the next')
  await t.rejects(open(t, [NOBODY]).keys.createInOrder('/k', 'v'), EndpointError)
})

t.test('many writes go by one request where a member takes them', async t => {
  const ours = await serve(t, (_, response) =>
    response.end(
      '{"action":"set","node":{"key":"/a","modifiedIndex":7}}\n{"errorCode":105,"message":"Key already exists","cause":"/b","index":7}\n',
    ),
  )
  const writes = [
    { key: '/a', value: '1', options: { ttlSeconds: 9 } },
    { key: 'b', value: '2', options: { prevExist: false } },
  ]
  const [first, second] = (await open(t, [ours.url]).keys.setAll(writes))!
  t.match(first, { node: { key: '/a', modifiedIndex: 7 } })
  t.match(second, { code: 105, about: '/b' })
  t.strictSame(ours.seen, [
    'POST /v2/writes [{"key":"/a","value":"1","ttl":9},{"key":"/b","prevExist":false,"value":"2"}]',
  ])
  const original = await serve(t, (_, response) => {
    response.statusCode = 404
    response.end('404 page not found\n')
  })
  t.equal(await open(t, [original.url]).keys.setAll(writes), undefined)
})

t.test('a watch goes along when another endpoint serves', async t => {
  let hasLeader = true
  const silent = await serve(t, (request, response, body) => {
    if (request.url?.includes('wait=true')) return
    if (hasLeader) OK(request, response, body)
    else NO_LEADER(request, response, body)
  })
  const good = await serve(t, OK)
  const client = open(t, [silent.url, good.url])
  const event = client.keys.watch('/k', { afterIndex: 8 }).next()
  await client.keys.get('/k')
  t.equal(good.seen.length, 0)
  hasLeader = false
  await client.keys.get('/k')
  t.match(await event, { node: { modifiedIndex: 9 } })
  t.match(good.seen.at(-1), /wait=true&waitIndex=9/)
})

t.test('several events of one answer, each once', async t => {
  const told = [3, 4, 4, 7].map(modifiedIndex =>
    JSON.stringify({ action: 'set', node: { key: '/k', modifiedIndex } }),
  )
  const server = await serve(t, (request, response) => {
    if (!request.url?.includes('waitIndex=8')) response.end(`${told.join('\n')}\n`)
  })
  const watcher = open(t, [server.url]).keys.watch('/k', { afterIndex: 2, several: true })
  const indexes = [await watcher.next(), await watcher.next(), await watcher.next()]
  t.strictSame(
    indexes.map(({ node }) => node.modifiedIndex),
    [3, 4, 7],
  )
  t.equal(server.seen.length, 1)
  t.match(server.seen[0], /several=true&wait=true&waitIndex=3/)
  const late = watcher.next(AbortSignal.timeout(200))
  await t.rejects(late, DeadlineError)
  t.match(server.seen[1], /waitIndex=8/)
})

t.test('when nobody serves, each is named', async t => {
  const broken = await serve(t, NO_LEADER)
  const error = await open(t, [NOBODY, broken.url])
    .keys.get('/k')
    .catch((reason: unknown) => reason)
  t.type(error, ClusterError)
  t.match(error, { errors: [{ message: /connection refused/ }, { message: /has no leader/ }] })
})

t.test('time runs out for one endpoint, and for the whole', async t => {
  const silent = await serve(t, () => undefined)
  const good = await serve(t, OK)
  const client = open(t, [silent.url, good.url], { headerTimeoutMs: 40 })
  t.match(await client.keys.get('/k'), { index: 9 })
  const alone = open(t, [silent.url], { headerTimeoutMs: 0 })
  await t.rejects(alone.keys.get('/k', {}, AbortSignal.timeout(40)), DeadlineError)
  await t.rejects(alone.keys.get('/k', {}, AbortSignal.abort(new Error('stop'))), CancelledError)
  const one = open(t, [silent.url], { headerTimeoutMs: 40 })
  await t.rejects(one.keys.get('/k'), {
    message: new RegExp(`endpoint ${silent.url} exceeded header timeout`),
  })
})

t.test('a body that is cut is an error of the endpoint', async t => {
  const cut = await serve(t, (_, response) => {
    response.write('{"action":')
    setImmediate(() => response.destroy())
  })
  await t.rejects(open(t, [cut.url]).keys.get('/k'), { message: /unexpected EOF/ })
})

t.test('a kept connection that the server closed does not fail a read', async t => {
  const server = await serve(t, (request, response, body) => {
    if (server.seen.length === 2) request.socket.destroy()
    else OK(request, response, body)
  })
  const client = open(t, [server.url])
  await client.keys.get('/k')
  t.match(await client.keys.get('/k'), { index: 9 })
  t.equal(server.seen.length, 3)
})

t.test('but a write is not sent again behind the back of the caller', async t => {
  const server = await serve(t, (request, response, body) => {
    if (server.seen.length === 2) request.socket.destroy()
    else OK(request, response, body)
  })
  const client = open(t, [server.url])
  await client.keys.set('/k', '1')
  await t.rejects(client.keys.set('/k', '2'), ClusterError)
  t.equal(server.seen.length, 2)
})

t.test('redirections are followed, not for ever', async t => {
  const good = await serve(t, OK)
  const moved = await serve(t, (request, response) => {
    response.writeHead(307, { location: `${good.url}${request.url}` }).end()
  })
  const loop = await serve(t, (request, response) => {
    response.writeHead(307, { location: request.url ?? '' }).end()
  })
  t.match(await open(t, [moved.url]).keys.set('/k', 'v'), { index: 9 })
  t.strictSame(good.seen, ['PUT /v2/keys/k value=v'])
  await t.rejects(open(t, [loop.url]).keys.get('/k'), { message: /too many redirects/ })
})

t.test('a watch goes on after the event it got, and after an answer without one', async t => {
  let empty = true
  const server = await serve(t, (request, response) => {
    const index = Number(new URL(request.url ?? '', 'http://x').searchParams.get('waitIndex'))
    if (index === 6 && empty) {
      empty = false
      response.end()
    } else
      response.end(
        `{"action":"set","node":{"key":"/w","value":"v","modifiedIndex":${index},"createdIndex":1}}\n`,
      )
  })
  const watcher = open(t, [server.url], { headerTimeoutMs: 1 }).keys.watch('/w', { afterIndex: 4 })
  t.match(await watcher.next(), { node: { modifiedIndex: 5 } })
  t.match(await watcher.next(), { node: { modifiedIndex: 6 } })
  t.equal(server.seen.length, 3)
})

t.test('sync takes the members for endpoints, with credentials', async t => {
  const good = await serve(t, OK)
  let authorization: string | undefined
  const first = await serve(t, (request, response) => {
    authorization = request.headers.authorization
    response.end(JSON.stringify({ members: [{ id: '1', name: 'a', peerURLs: [], clientURLs: [good.url] }] }))
  })
  const client = open(t, [first.url], { credentials: { username: 'u', password: 'p:q' } })
  await client.sync()
  t.strictSame(client.endpoints, [good.url])
  t.equal(authorization, `Basic ${Buffer.from('u:p:q').toString('base64')}`)
  await client.keys.get('/k')
  t.equal(good.seen.length, 1)
})

t.test('an endpoint that works stays beside members that cannot be reached', async t => {
  const published = 'http://127.0.0.1:1'
  const given = await serve(t, (request, response, body) => {
    const members = [{ id: '1', name: 'a', peerURLs: [], clientURLs: [published] }]
    if (request.url === '/v2/members') response.end(JSON.stringify({ members }))
    else OK(request, response, body)
  })
  const client = open(t, [given.url])
  await client.sync(undefined, { keepsServing: true })
  t.strictSame(client.endpoints, [published, given.url])
  await client.keys.get('/k')
  t.equal(given.seen.length, 2, 'and is asked first')
})
