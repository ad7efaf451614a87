import t from 'tap'
import { peerTlsOf } from './trust.ts'

t.test('one allowed name is a string, as older callers expect, and several are a list', async t => {
  const peerTls = { certFile: 'peer.pem', allowedCommonName: 'etcd', allowedHostname: 'a.example,b.example' }
  const tls = peerTlsOf({ ca: 'CA' }, { peerTls, ciphers: '' })
  t.strictSame([tls.allowedCommonName, tls.allowedHostname], ['etcd', ['a.example', 'b.example']])
})
