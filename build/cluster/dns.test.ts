import t from 'tap'
import { endingLines, hostState, leavingLine } from './dns.ts'

const SHOP = 'shop.example.com'
const listing = (name, certificate, failure, troubles = []) => ({
  apps: [
    { ingress: { troubles, certificates: certificate ? [{ host: SHOP, why: '', ...certificate }] : [] } },
  ],
  dns: {
    ...{ provider: 'hetzner', machines: [{ id: 'm', address: '203.0.113.9' }], failure },
    names: [{ name: SHOP, kind: 'followed', addresses: ['203.0.113.1'], notes: [], ...name }],
  },
})

t.test('create waits for what comes by itself, and says what does not', async t => {
  const cases = [
    [[{ kind: 'unknown', addresses: [] }], 'waits: has no records yet: see orlop dns'],
    [
      [{ isChanging: true }, {}, { why: 'Hetzner answered 502' }],
      'elsewhere: has no records yet: Hetzner answered 502',
    ],
    [[{ kind: 'foreign', notes: ['it has another'] }], 'elsewhere: does not point here yet; it has another'],
    [[{}, {}], 'waits: resolves to 203.0.113.1, and its certificate is being ordered'],
    [
      [{}, { why: 'the CA refuses' }],
      'elsewhere: resolves to 203.0.113.1, and has no certificate yet: the CA refuses',
    ],
    [
      [{}, { expiresAt: 1, laggingProxies: ['core-02'] }],
      'waits: resolves to 203.0.113.1, and the proxy on core-02 has not loaded its certificate yet',
    ],
    ...[{}, { laggingProxies: ['core-02'] }].map(lag => [
      [{}, { expiresAt: 1, ...lag }, undefined, ['the proxy on core-02 refuses this app']],
      'elsewhere: resolves to 203.0.113.1, but the proxy on core-02 refuses this app',
    ]),
    [[{}, { expiresAt: 1 }], 'done: resolves to 203.0.113.1, and has its certificate'],
    [[{ isSettling: true }], 'waits: has records that are on their way to the name servers'],
    [[{}], 'done: resolves to 203.0.113.1'],
  ]
  for (const [parts, text] of cases) {
    const { kind, line } = hostState(listing(...parts), SHOP)
    t.equal(`${kind}:${line.slice(SHOP.length)}`, text)
  }
  t.strictSame([hostState(listing({ kind: 'outside' }), SHOP), hostState({}, SHOP)], [undefined, undefined])
})

t.test('remove says what becomes of the records', async t => {
  t.equal(
    leavingLine(listing({}, {}, { why: 'Hetzner answered 401' }), { machineId: 'm' }, true),
    'Its address 203.0.113.9 leaves DNS first, and serves for two more minutes. THAT FAILS NOW: Hetzner answered 401. Delete its records in names that `orlop dns` does not follow.',
  )
  t.strictSame(endingLines(listing({})), [
    `The DNS records of ${SHOP} stay: delete them, and revoke the token.`,
  ])
  t.strictSame(endingLines({}), [])
})
