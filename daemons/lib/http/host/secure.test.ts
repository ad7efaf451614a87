// Handshakes with clients that show a certificate, a wrong one or none, and with those that hang up.

import { once } from 'node:events'
import { connect } from 'node:net'
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls'
import t, { type Test } from 'tap'
import { testCertificate } from '../../../../test/lib/tls/certificates.ts'
import { alertWords, refusalWords } from '../../tls/words.ts'
import { ClientAgent, request } from './client.ts'
import { createServer } from './server.ts'

const { cert, key, ca } = testCertificate('server')
const ASK = 'GET / HTTP/1.1\r\nHost: x\r\n\r\n'

/** A server that demands certificates, and what it says of those it turns away. */
async function serve(t: Test) {
  const errors: string[] = []
  const asked: string[] = []
  const server = createServer({
    tls: { cert, key, ca, requestCert: true, rejectUnauthorized: true },
    onRequest(request, response) {
      asked.push(request.clientCertificate?.commonName ?? '')
      response.end(200, '', 'in')
    },
    onError: error => errors.push(error.message),
  })
  const address = await server.listen({ host: '127.0.0.1', port: 0 })
  t.teardown(() => server.close(0))
  return { server, errors, asked, port: 'port' in address ? address.port : 0 }
}

/** Asks on a connection of its own; all that comes back, and what is needed to resume the session. */
async function speak(port: number, options: ConnectionOptions) {
  const socket = connectTls({ port, host: '127.0.0.1', ca, ...options })
  let session: Buffer | undefined
  let wasResumed = false
  socket.on('secureConnect', () => {
    wasResumed = socket.isSessionReused()
  })
  socket.on('session', given => {
    session = given
  })
  socket.end(ASK)
  let text = ''
  for await (const piece of socket.setEncoding('latin1')) text += piece
  return { text, session, wasResumed }
}

t.test('strangers learn why they are turned away, and nothing else', async t => {
  const { errors, asked, port } = await serve(t)
  const alice = testCertificate('alice')
  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    const good = await speak(port, { maxVersion, cert: alice.cert, key: alice.key })
    t.match(good.text, /^HTTP\/1\.1 200 OK\r\n/)
    t.strictSame(asked.splice(0), ['alice'])
    const unsigned = testCertificate('mallory', { isUnsigned: true })
    const cases: [shown: ConnectionOptions, why: string][] = [
      [{}, "tls: client didn't provide a certificate"],
      [
        { cert: unsigned.cert, key: unsigned.key },
        'tls: failed to verify client certificate: x509: certificate signed by unknown authority',
      ],
    ]
    for (const [shown, why] of cases) {
      const first = await speak(port, { maxVersion, ...shown })
      t.match(first.text, /^HTTP\/1\.1 403 Forbidden\r\n/)
      t.match(first.text, `X-Certificate-Refused: ${why}\r\n`)
      t.match(first.text, `\r\n\r\nremote error: tls: bad certificate (${why})\n`)
      const again = await speak(port, { maxVersion, ...shown, session: first.session })
      t.ok(again.wasResumed, 'the session is resumed')
      t.match(again.text, '403 Forbidden', 'and proves nothing')
      for (const line of errors.splice(0))
        t.match(
          line,
          new RegExp(`^rejected connection from "127\\.0\\.0\\.1:\\d+" \\(error "${why}", ServerName ""\\)$`),
        )
    }
  }
  t.strictSame(asked, [], 'no request of theirs was read')
  const agent = new ClientAgent({ tls: { ca } })
  t.teardown(() => agent.close())
  await t.rejects(request({ url: `https://127.0.0.1:${port}/`, agent }), {
    kind: 'connect',
    message: /^remote error: tls: bad certificate \(tls: client didn't provide a certificate\)$/,
  })
})

t.test('who hangs up within the handshake is not held', async t => {
  const { server, errors, port } = await serve(t)
  const look = connect(port, '127.0.0.1')
  await once(look, 'connect')
  look.end()
  await once(look.resume(), 'close')
  t.strictSame(errors, [], 'a look whether the port is open is not a failure')
  const refusing: TLSSocket = connectTls({ port, host: '127.0.0.1', cert, key })
  await once(refusing, 'error')
  while (server.connectionCount > 0) await new Promise(setImmediate)
  t.match(errors, [/^rejected connection from "127\.0\.0\.1:\d+" \(error "EOF", ServerName ""\)$/])
})

t.test('words for what is refused', t => {
  const message =
    'error:0A000418:SSL routines:ssl3_read_bytes:tlsv1 alert unknown ca:rec.c:918:SSL alert number 48\n'
  t.equal(alertWords(message), 'remote error: tls: unknown certificate authority')
  t.equal(alertWords('SSL alert number 42'), 'remote error: tls: bad certificate')
  t.equal(alertWords('SSL alert number 200'), 'remote error: tls: alert(200)')
  t.equal(alertWords('socket hang up'), undefined)
  t.equal(refusalWords('CERT_HAS_EXPIRED'), 'x509: certificate has expired or is not yet valid')
  t.equal(refusalWords('ECONNRESET'), undefined)
  t.end()
})
