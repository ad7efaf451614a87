// The tests check how a caller's address is found, and which proxies are trusted to report it.

import t from 'tap'
import type { Request } from '#lib/http/request.ts'
import { Callers } from './callers.ts'

function ask(address: string, through?: string): Request {
  return { peer: { address }, header: () => through } as unknown as Request
}

t.test('callers behind proxies', t => {
  const callers = new Callers(['10.0.0.1', '192.168.0.0/16', 'fd00::/8'])
  const cases: [address: string, through: string | undefined, caller: string][] = [
    ['1.2.3.4', undefined, '1.2.3.4'],
    ['1.2.3.4', '9.9.9.9', '1.2.3.4'],
    ['10.0.0.1', undefined, '10.0.0.1'],
    ['10.0.0.1', '9.9.9.9', '9.9.9.9'],
    ['::ffff:10.0.0.1', '9.9.9.9', '9.9.9.9'],
    ['10.0.0.1', '7.7.7.7, 9.9.9.9', '9.9.9.9'],
    ['10.0.0.1', '7.7.7.7, 9.9.9.9, 192.168.3.4', '9.9.9.9'],
    ['fd00::1', '9.9.9.9:4711', '9.9.9.9'],
    ['10.0.0.1', '[2001:db8::1]:80', '2001:db8::1'],
    ['10.0.0.1', 'unknown', '10.0.0.1'],
    ['', '9.9.9.9', ''],
  ]
  for (const [address, through, caller] of cases)
    t.equal(callers.of(ask(address, through)), caller, `${address} for ${through}`)
  t.equal(new Callers([]).of(ask('10.0.0.1', '9.9.9.9')), '10.0.0.1', 'nobody is trusted by default')
  for (const wrong of ['proxy.example', '10.0.0.1/33', '10.0.0.1/x', '::/129'])
    t.throws(() => new Callers([wrong]), { name: 'UserError', message: /is not an IP address or a network/ })
  t.end()
})
