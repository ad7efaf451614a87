import t from 'tap'
import { projectOf, revisionOf } from '../../../../test/lib/apps/revisions.ts'
import { testCertificate } from '../../../../test/lib/tls/certificates.ts'
import { NO_PROXY } from '../ingress/records.ts'
import { ingressOf } from '../ingress/status.ts'
import { planOf } from './plan.ts'

const WEB = { healthcheck: { test: ['CMD', 'true'] }, scale: 0 }
const VIEW = {
  units: new Map(),
  states: new Map(),
  machines: new Map([['aa', { id: 'aa', name: 'core-1', metadata: {} }]]),
}

/** Returns an app that runs these routes, whatever a deploy would say to them now. */
function running(choices, routes, web = {}) {
  const revision = revisionOf({ web: { ...WEB, ...web } })
  revision.choices = { ...revision.choices, ...choices }
  revision.routes = routes.map(route => ({ path: '', isPlain: false, service: 'web', target: 80, ...route }))
  revision.ports = []
  const head = { phase: 'running', good: 1, target: 1, last: 1, made: [], dataPaths: [] }
  return { name: 'shop', index: 1, head, revisions: new Map([[1, revision]]) }
}

function plan(choices, { app, web, proxies } = {}) {
  const project = projectOf({ web: { ...WEB, ...web } })
  const request = { project, choices: { routes: {}, scale: {}, data: [], ...choices } }
  const { body, revision } = planOf(request, { app, apps: [], view: VIEW, proxies }, {})
  const changes = body.changes
    .filter(({ name }) => name !== 'web')
    .map(one => Object.values(one).join(' ').trim())
  const notes = body.notes.filter(note => !note.startsWith('unlike in Compose'))
  return { ...body, changes, notes, choices: revision?.choices }
}

const route = (from, to = 'web:80') => ({ routes: { [from]: to } })
const published = (number, target, more) => ({ ports: [{ published: `${number}`, target, ...more }] })

t.test('each spelling of a route is remembered in one form', async t => {
  const forms = {
    'https://Shop.ORLOP.org./': 'shop.orlop.org',
    'HTTP://shop.orlop.org/Api/': 'http://shop.orlop.org/Api',
    'Bücher.orlop.org': 'xn--bcher-kva.orlop.org',
    'http://192.0.2.1': 'http://192.0.2.1',
  }
  for (const [from, form] of Object.entries(forms))
    t.strictSame(plan(route(from)).choices.routes, { [form]: 'web:80' })
  for (const from of [
    'ü@orlop.org',
    'orlop.org:8443',
    '*a.orlop.org',
    'ftp://orlop.org',
    'http://a..orlop.org',
  ])
    t.match(plan(route(from)).refusals.join(), /^--route .*(not a host|is empty)/, from)
  t.throws(
    () => plan({ routes: { 'a.org': 'web:80', 'http://A.org': 'web:80' } }),
    /both name a.org; give one/,
  )
  t.strictSame(
    ['grpc://web:80', 'https://web:80', 'http://web:80'].flatMap(to => plan(route('http://a', to)).changes),
    ['+ http://a -> h2c://web:80', '+ http://a -> https://web:80', '+ http://a -> web:80'],
  )
})

t.test('a route that is remembered in another spelling is kept, changed and taken back', async t => {
  const app = running(route('http://Shop.orlop.org/api/'), [
    { host: 'shop.orlop.org', path: '/api/', isPlain: true },
  ])
  const changesOf = routes => plan({ routes }, { app }).changes
  const gone = '- http://shop.orlop.org/api -> web:80'
  t.strictSame(changesOf({}), [])
  for (const from of ['http://Shop.orlop.org/api/', 'shop.orlop.org/api', 'https://SHOP.orlop.org/api/'])
    t.strictSame(changesOf({ [from]: '' }), [gone], from)
  const secure = ["+ https://shop.orlop.org/api -> web:80 (Let's Encrypt, under its terms)", gone]
  t.strictSame(changesOf({ 'shop.orlop.org/api': 'web:80' }), secure)
  t.strictSame(changesOf({ 'shop.orlop.org/api': 'web:80', 'http://shop.orlop.org/api': '' }), secure)
  const twins = running({ routes: { 'http://a/x/': 'web:81', 'http://a/x': 'web:80' } }, [])
  t.strictSame(
    plan({}, { app: twins }).choices.routes,
    { 'http://a/x': 'web:81' },
    'the one that got the requests stays',
  )
})

t.test('what is not there cannot be taken back', async t => {
  const app = running({ ...route('shop.orlop.org'), scale: { web: 0 } }, [{ host: 'shop.orlop.org' }])
  const asked = {
    routes: { 'https://shpo.orlop.org': '', b: '' },
    scale: { wbe: '' },
    certificates: { 'shop.orlop.org': '' },
  }
  t.strictSame(plan(asked, { app }).refusals, [
    '--route https://shpo.orlop.org=: the app has no such --route to remove. Did you mean shop.orlop.org?',
    '--route b=: the app has no such --route to remove. Name one of shop.orlop.org',
    '--certificate shop.orlop.org=: the app has no such --certificate to remove. Leave the flag out',
    '--scale wbe=: the app has no such --scale to remove. Did you mean web?',
  ])
})

t.test("a name that Let's Encrypt cannot certify needs another way, unless it runs", async t => {
  for (const host of ['localhost', 'nas', 'nas.local', 'a.test', 'db.internal', 'a.home.arpa'])
    t.match(plan(route(host)).refusals.join(), `${host} is not a public name`)
  const { cert, key } = testCertificate('nas', { hosts: ['nas.local'], isUnsigned: true })
  const acme = 'https://ca.internal/dir'
  for (const more of [{ acme }, { certificates: { 'NAS.local': cert + key } }, route('http://nas.local')]) {
    const { refusals, notes } = plan({ ...route('nas.local'), ...more })
    t.strictSame([refusals, notes], [[], []])
  }
  const kept = plan({}, { app: running(route('nas.local'), [{ host: 'nas.local' }]) })
  t.strictSame([kept.refusals, kept.notes.length], [[], 1])
  const own = running({ ...route('nas.local'), acme }, [{ host: 'nas.local' }])
  t.match(plan({ acme: '' }, { app: own }).refusals.join(), 'is not a public name')
  t.match(plan(route('shop.example.com')).notes.join(), 'is a name for examples')
})

t.test("a route to a published number asks whether the container's port was meant", async t => {
  const asked = route('http://a', 'web:8080')
  const question =
    "--route http://a: a route names the container's port, and web publishes its port 80 as 8080. Did you mean web:80? If it does listen on 8080, give it expose: [8080]"
  for (const web of [published(8080, 80), published(8080, 80, { mode: 'host' })])
    t.strictSame(plan(asked, { web }).refusals, [`${question}, or remove the route with --route http://a=`])
  for (const expose of [['8080'], ['8000-8100/tcp']])
    t.strictSame(plan(asked, { web: { ...published(8080, 80), expose } }).refusals, [])
  const web = published(8080, 80, { host_ip: '127.0.0.1' })
  const kept = plan({}, { web, app: running(asked, [{ host: 'a', isPlain: true, target: 8080 }], web) })
  t.strictSame([kept.refusals, kept.notes], [[], [question]])
})

t.test('a published port for web or mail gets a note about the address that it sees', async t => {
  const notesOf = (web, choices) =>
    plan(choices, { web }).notes.filter(note => note.includes('private address'))
  t.strictSame(notesOf(published(2525, 25)), [
    "web sees a machine's private address for every visitor of port 2525, so it must not trust or ban by address. Give the port mode: host to keep the visitor's, or use --route for HTTP",
  ])
  for (const web of [
    published(5432, 5432),
    published(80, 80, { mode: 'host' }),
    published(80, 80, { host_ip: '127.0.0.1' }),
  ])
    t.strictSame(notesOf(web), [])
  t.strictSame(notesOf(published(80, 80), route('http://a')), [])
})

t.test('a list of trusted proxies replaces the one before, and is checked', async t => {
  const app = running({ ...route('http://a'), trustedProxies: ['192.0.2.1'] }, [{ host: 'a', isPlain: true }])
  const trusting = (...trustedProxies) => plan({ trustedProxies }, { app })
  t.strictSame(trusting('192.0.2.1/32').changes, [])
  t.strictSame(trusting('2001:DB8:0::/32', '10.0.0.0/8').changes, [
    '~ trusted proxies 10.0.0.0/8, 2001:db8::/32',
  ])
  t.match(trusting('0.0.0.0/0').notes.join(), 'lets everybody')
  for (const word of [
    'lb.orlop.org',
    '10.0.0',
    '10.0.0.256',
    '010.0.0.1',
    '10.0.0.0/33',
    '::1::',
    '::/129',
    '',
    1,
  ])
    t.throws(() => trusting(word), /invalid --trusted-proxy/, `${word}`)
})

t.test('a proxy of an earlier release is named, if it ignores a choice', async t => {
  const proxies = { having: ['core-1'], lacking: [], older: ['core-1'] }
  const said = (choices, report) => {
    const app = running(choices, [{ host: 'a', isPlain: true }])
    const reports = new Map([['aa', { ...NO_PROXY, isInstalled: true, ...report }]])
    return ingressOf(app, VIEW, { reports, orders: new Map() }).troubles
  }
  const line =
    'the proxy on core-1 needs an update: it ignores --trusted-proxy, --access-log, h2c:// and https:// until that machine is updated'
  t.strictSame(plan(route('http://a', 'h2c://web:80'), { proxies }).notes, [line])
  t.strictSame(plan(route('http://a'), { proxies }).notes, [])
  t.strictSame(
    [said({ hasAccessLog: true }), said({}), said({ hasAccessLog: true }, { knowsChoices: true })],
    [[line], [], []],
  )
})
