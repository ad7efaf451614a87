import t from 'tap'
import { dnsLines } from './dns.ts'
import { linesText } from './text.ts'

const NOW = Date.parse('2027-01-08T14:30Z')
const ago = minutes => NOW - minutes * 60_000

t.test('the names, the machines, and what needs a person', async t => {
  const followed = { kind: 'followed', addresses: ['203.0.113.1', '203.0.113.2'], notes: [] }
  const body = {
    provider: 'hetzner',
    names: [
      { ...followed, name: 'a.example.com', changedAt: ago(8), deletedAt: ago(-20) },
      { ...followed, name: 'b.example.com', isChanging: true, adding: ['203.0.113.2'] },
      { name: 'c.example.com', kind: 'foreign', addresses: [], notes: ['it is a CNAME of example.net'] },
    ],
    machines: [
      { id: 'a', name: 'core-01', address: '203.0.113.1', isServing: true },
      { id: 'b', name: 'core-02', isServing: false },
      { id: 'c'.repeat(32), address: '203.0.113.3', isServing: false },
    ],
    failure: { why: 'Hetzner answered 502', since: ago(3), retryAt: ago(-1) },
  }
  t.equal(
    linesText(dnsLines(body, NOW)).trimEnd(),
    `DNS follows the machines, at hetzner
NAME           ADDRESSES                         LAST CHANGE
a.example.com  203.0.113.1, 203.0.113.2          14:22 UTC
b.example.com  203.0.113.1 (adding 203.0.113.2)  -
c.example.com  not followed                      -

MACHINE   ADDRESS      PROXY
core-01   203.0.113.1  serves
core-02   unknown      -
cccccccc  203.0.113.3  unreachable
note: a.example.com: no route has it, so it is deleted at 14:50 UTC
note: c.example.com: it is a CNAME of example.net
note: a machine without an address gets no visitors: fleetctl dns --address core-02=ADDRESS
Failing since 14:27 UTC, next try at 14:31 UTC: Hetzner answered 502`,
  )
})
