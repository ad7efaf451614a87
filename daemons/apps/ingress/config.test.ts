import t from 'tap'
import { expectedText } from '../../../test/lib/expected.ts'
import { configOf, listenersOf } from './config.ts'

const LAYOUT = {
  folder: '/run/ingress',
  nameServer: '192.0.2.53:53',
  addresses: ['0.0.0.0', '::'],
  webOffset: 0,
}
const WEB = { app: 'shop', service: 'web', target: 8000 }
const ROUTE = { ...WEB, host: 'shop.test', path: '', isPlain: false }

function configFor({ ports = [], routes = [], certificates = new Map(), thumbprint = '' }) {
  return configOf(
    { routes, certificates, thumbprint, listeners: listenersOf({ ports, routes }, LAYOUT) },
    LAYOUT,
  )
}

// test/apps/ingress.test.ts gives these files to the real HAProxy.
t.test('the whole text for routes', async t => {
  const { text, files } = configFor({
    routes: [
      ROUTE,
      { ...ROUTE, path: '/api/v2/', service: 'next', successor: { service: 'next', target: 9000 } },
      { ...ROUTE, path: '/api', service: 'api' },
      { ...ROUTE, host: 'plain.test', isPlain: true },
      {
        ...ROUTE,
        app: 'rpc',
        host: 'rpc.test',
        protocol: 'h2c',
        trustedProxies: ['192.0.2.0/24'],
        hasAccessLog: true,
      },
    ],
    certificates: new Map([['shop.test', 'chain and key']]),
    thumbprint: 'THUMBPRINT',
  })
  t.equal(text, expectedText('haproxy/routes.cfg', text))
  const [pem] = files.keys()
  t.strictSame([...files.values()].slice(0, 2), ['chain and key', `/run/ingress/${pem} shop.test\n`])
})

// test/apps/proxy-rules.test.ts gives such rules to the real HAProxy.
t.test('the whole text for guards, redirects and wildcards', async t => {
  const guard = { allow: ['192.0.2.0/24'], users: ['ann'], logins: { salt: 'SALT', hashes: ['HASH'] } }
  const { text } = configFor({
    routes: [
      { ...ROUTE, host: '*.shop.test', isCompressed: true },
      { ...ROUTE, host: 'admin.shop.test', guard },
      { ...ROUTE, service: '', target: 0, redirect: { scheme: 'https', host: 'www.shop.test' } },
    ],
  })
  const routing = text.slice(text.indexOf('  use_backend'))
  t.equal(routing, expectedText('haproxy/rules.txt', routing))
})

t.test('the whole text for ports: host_ip is kept, and 80 and 443 stay closed', async t => {
  const { text } = configFor({
    ports: [
      { ...WEB, address: '', published: 8080 },
      { ...WEB, address: '127.0.0.1', published: 5432, service: 'db', target: 5432 },
    ],
  })
  t.equal(text, expectedText('haproxy/ports.cfg', text))
})

t.test('a name cannot add a word or a line', async t => {
  for (const field of ['host', 'path', 'app', 'service'])
    for (const value of ['a b', 'a\nb', 'a#'])
      t.throws(() => configFor({ routes: [{ ...ROUTE, [field]: value }] }), /not allowed/, field)
  for (const value of ['a b', 'a\nb', "a'", 'a)', '%[src]'])
    for (const rule of [
      { host: `*.${value}` },
      { redirect: { host: value } },
      { redirect: { host: 'a', scheme: value } },
      { guard: { allow: [value] } },
      { guard: { users: [], logins: { salt: value, hashes: [] } } },
      { guard: { users: [], logins: { salt: 'a', hashes: [value] } } },
    ])
      t.throws(() => configFor({ routes: [{ ...ROUTE, ...rule }] }), /not allowed|invalid/)
  t.throws(
    () => configFor({ routes: [{ ...ROUTE, trustedProxies: ['::1\n::/0'] }] }),
    /invalid --trusted-proxy/,
  )
})
