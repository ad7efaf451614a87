import t from 'tap'
import { TunnelTransport } from './tunnel.ts'

t.test('a write is refused, and not sent as a read', async t => {
  const transport = new TunnelTransport(() => t.fail('a connection was opened'))
  const { signal } = new AbortController()
  const sent = transport.send('http://one', { method: 'PUT', path: '/v2/keys/a' }, { signal })
  await t.rejects(sent, /only reads, and cannot send PUT/)
})
