import { once } from 'node:events'
import { type AddressInfo, connect } from 'node:net'
import { pipeline } from 'node:stream'
import { createServer } from 'node:tls'
import type { Test } from 'tap'
import { testCertificate } from '../../lib/tls/certificates.ts'
import { SERVICES } from '../servers/lib/addresses.ts'
import { LOOPBACK } from '../servers/lib/uplink.ts'

/** `behindTls` returns a port that leads to this one by TLS, with a certificate that the site's machines trust. */
export async function behindTls(t: Test, port: number): Promise<number> {
  const { cert, key } = testCertificate('service', { hosts: [SERVICES] })
  const front = createServer({ cert, key }, socket =>
    pipeline(socket, connect(port, LOOPBACK), socket, () => {}),
  )
  await once(front.listen(0, LOOPBACK), 'listening')
  t.teardown(() => void front.close())
  return (front.address() as AddressInfo).port
}
