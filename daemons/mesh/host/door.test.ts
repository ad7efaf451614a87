import { once } from 'node:events'
import { connect as connectPlain, createServer as createPlainServer } from 'node:net'
import tls from 'node:tls'
import t from 'tap'
import { testCertificate } from '../../../test/lib/tls/certificates.ts'
import { ANSWER_BYTES_MAX, KNOCK_BYTES_MAX } from '../core/messages.ts'
import { Door, VISITORS_MAX, VISITORS_OF_ADDRESS_MAX } from './door.ts'
import { knock } from './knock.ts'
import { doorKey, IDENTITY, TLS } from './psk.ts'

const [SECRET, OTHER] = ['ab'.repeat(32), 'cd'.repeat(32)]
const host = '127.0.0.1'
const NO_ANSWER = { kind: 'no-answer' }

async function openDoor(t, more = {}) {
  const house = { secret: SECRET, knocks: [], lines: [], port: 0 }
  const onKnock = async knock => {
    house.knocks.push(knock)
    return `heard ${knock.line.length}`
  }
  const door = new Door({ secret: () => house.secret, onKnock, log: line => house.lines.push(line), ...more })
  t.teardown(() => door.close())
  return Object.assign(house, await door.listen({ host, port: 0 }))
}

function knockAt({ port }, { secret = SECRET, line = 'hello', timeoutMs = 30_000, from = host } = {}) {
  return knock(connectPlain({ host, port, localAddress: from }), { secret, line, timeoutMs })
}

/** A client that does what it likes. */
function visit({ port }, options) {
  const socket = tls.connect({ ...TLS, host, port, checkServerIdentity: () => undefined, ...options })
  return socket.on('error', () => {}).resume()
}

const proving = (secret, identity = IDENTITY) => ({ pskCallback: () => ({ identity, psk: doorKey(secret) }) })
const closed = socket => new Promise(resolve => socket.once('close', resolve))
const isLetIn = socket =>
  Promise.race([
    once(socket, 'secureConnect').then(
      () => true,
      () => false,
    ),
    closed(socket).then(() => false),
  ])

async function serverAt(t, server) {
  await once(server.listen(0, host), 'listening')
  t.teardown(() => void server.close())
  return server.address()
}

t.test('the key is that of other releases', async t => {
  t.equal(doorKey(SECRET).toString('hex'), '32f102399853a10c2b0e72883c642b635c95dc7519a4d538563423b5fbaeac7e')
})

t.test('one line goes each way', async t => {
  const house = await openDoor(t)
  t.strictSame(await knockAt(house, { from: '127.0.0.2' }), {
    kind: 'answer',
    line: 'heard 5',
    address: host,
  })
  t.strictSame(house.knocks, [{ line: 'hello', secret: SECRET, from: '127.0.0.2' }])
})

t.test('another secret stays out, with one log line however often it knocks', async t => {
  const house = await openDoor(t)
  for (let count = 0; count < 3; count++)
    t.strictSame(await knockAt(house, { secret: OTHER }), { kind: 'another-secret' })
  t.strictSame([house.knocks, house.lines], [[], ['2382/tcp: refused 127.0.0.1: another secret']])
})

t.test('nobody gets in without the key, under another identity, or by an older TLS', async t => {
  const house = await openDoor(t)
  const older = { ...proving(SECRET), minVersion: 'TLSv1.2', maxVersion: 'TLSv1.2', ciphers: 'PSK' }
  for (const options of [{ rejectUnauthorized: false }, proving(SECRET, 'orlop-mesh-2'), older])
    t.equal(await isLetIn(visit(house, options)), false)
})

t.test('a ticket of an earlier visit does not open the door', async t => {
  const house = await openDoor(t)
  const first = visit(house, proving(SECRET))
  const tickets = []
  await closed(first.on('session', ticket => tickets.push(ticket)).end('hello\n'))
  house.secret = OTHER
  t.ok(tickets.length > 0)
  for (const session of tickets) t.equal(await isLetIn(visit(house, { session })), false)
})

t.test('a secret that changes between the handshake and the line is refused', async t => {
  const house = await openDoor(t)
  const socket = visit(house, proving(SECRET))
  await once(socket, 'secureConnect')
  house.secret = OTHER
  socket.write('hello\n')
  await closed(socket)
  t.strictSame(house.knocks, [])
})

t.test('a server with a trusted certificate and no secret is told nothing', async t => {
  const { cert, key, ca } = testCertificate('impostor')
  const trusted = tls.getCACertificates()
  tls.setDefaultCACertificates([ca])
  t.teardown(() => tls.setDefaultCACertificates(trusted))
  const heard = []
  const server = tls.createServer({ cert, key }, socket =>
    socket.on('error', () => {}).on('data', bytes => heard.push(String(bytes)) && socket.end('welcome\n')),
  )
  const place = await serverAt(t, server)
  const control = visit(place, {})
  t.equal(await isLetIn(control), true, 'this process trusts the certificate')
  control.destroy()
  t.strictSame([await knockAt(place), heard], [NO_ANSWER, []])
})

t.test('lines have limits', async t => {
  const house = await openDoor(t)
  t.equal((await knockAt(house, { line: 'x'.repeat(KNOCK_BYTES_MAX) })).line, `heard ${KNOCK_BYTES_MAX}`)
  t.strictSame(await knockAt(house, { line: 'x'.repeat(KNOCK_BYTES_MAX + 1) }), NO_ANSWER)
  const talker = await openDoor(t, { onKnock: async ({ line }) => 'x'.repeat(Number(line)) })
  t.equal((await knockAt(talker, { line: String(ANSWER_BYTES_MAX) })).line.length, ANSWER_BYTES_MAX)
  t.strictSame(await knockAt(talker, { line: String(ANSWER_BYTES_MAX + 1) }), NO_ANSWER)
})

t.test('connections have limits, and places become free again', async t => {
  const house = await openDoor(t)
  const sockets = []
  const occupy = async localAddress => {
    for (let count = 0; count < VISITORS_OF_ADDRESS_MAX; count++) {
      sockets.push(connectPlain({ host, port: house.port, localAddress }).resume())
      await once(sockets.at(-1), 'connect')
    }
  }
  await occupy('127.0.1.1')
  t.strictSame(await knockAt(house, { from: '127.0.1.1' }), NO_ANSWER)
  t.equal((await knockAt(house)).kind, 'answer')
  for (let number = 2; number <= VISITORS_MAX / VISITORS_OF_ADDRESS_MAX; number++)
    await occupy(`127.0.1.${number}`)
  t.strictSame(await knockAt(house), NO_ANSWER)
  await Promise.all(sockets.map(socket => closed(socket.end())))
  t.equal((await knockAt(house, { from: '127.0.1.1' })).kind, 'answer')
})

t.test('silence ends, on either side and at any point', async t => {
  const house = await openDoor(t, { knockMsMax: 50 })
  await Promise.all([connectPlain(house.port, host).resume(), visit(house, proving(SECRET))].map(closed))
  const mute = await serverAt(
    t,
    createPlainServer(socket => socket.resume()),
  )
  const slow = await openDoor(t, { onKnock: () => new Promise(() => {}) })
  for (const place of [mute, slow]) t.strictSame(await knockAt(place, { timeoutMs: 50 }), NO_ANSWER)
})

t.test('a port that is closed, hangs up or speaks another protocol gives no answer', async t => {
  const gone = createPlainServer()
  const places = [await serverAt(t, gone)]
  for (const words of ['', 'SSH-2.0-OpenSSH\r\n'])
    places.push(
      await serverAt(
        t,
        createPlainServer(socket =>
          socket
            .on('error', () => {})
            .resume()
            .end(words),
        ),
      ),
    )
  gone.close()
  for (const place of places) t.strictSame(await knockAt(place), NO_ANSWER)
})
