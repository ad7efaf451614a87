// A port has one owner, whether the proxy or Docker publishes it.

import t from 'tap'
import { projectOf, revisionOf, translationOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { portName, publishedOf } from '../access/published.ts'
import { planOf } from './plan.ts'
import { planRollback } from './rollback.ts'

const machines = new Map([['aa', { id: 'aa', name: 'core-1', metadata: { zone: 'a' } }]])
const view = { units: new Map(), states: new Map(), machines }
const [HOST, UDP] = [{ mode: 'host' }, { protocol: 'udp' }]
const AT_HOME = { volumes: [volume('db', '/data')] }
const port = (published, more, target = published) => ({ published: `${published}`, target, ...more })
const routed = (to, host = 'a.shop.org') => ({ choices: { routes: { [host]: to } } })
const aboutPorts = lines =>
  lines.filter(line => /\b(port|ports) \d/.test(line) && !/healthcheck|private address/.test(line))

function appOf(name, ...revisions) {
  const last = revisions.length
  const head = { phase: 'running', good: last, target: last, before: last - 1, last, made: [], dataPaths: [] }
  return { name, index: 1, head, revisions: new Map(revisions.map(one => [one.number, one])) }
}

function plan(services, routes, ...apps) {
  const request = { project: projectOf(services), choices: { routes, scale: {}, data: [] } }
  const { body } = planOf(request, { app: apps.find(({ name }) => name === 'shop'), apps, view }, {})
  return [body.refusals, aboutPorts(body.notes)]
}

t.test("a route replaces its service's 80 and 443, however they are published", async t => {
  for (const mode of [{}, HOST, { host_ip: '127.0.0.1' }]) {
    const proxy = { ports: [port(80, mode), port(443, mode), port(443, UDP)] }
    const { revision, notes } = translationOf({ proxy }, routed('proxy:80'))
    t.strictSame([publishedOf(revision), revision.services[0].stopsFirst], [[], ''])
    t.strictSame(
      notes.filter(note => !note.includes('healthcheck')),
      [
        'proxy does not publish port 80 or 443, since its route takes the place. It must serve plain HTTP on port 80, without a redirect to HTTPS, or be routed as https://proxy:443',
      ],
    )
    t.strictSame(aboutPorts(translationOf({ proxy }, routed('https://proxy:443')).notes), [
      'proxy does not publish port 80 or 443, since its route takes the place',
    ])
  }
  const others = [port(80), port(443, UDP, 51820), port(2222, HOST), port(8443, HOST, 443)]
  const { revision, notes } = translationOf({ web: { ports: others } }, routed('web:80'))
  t.strictSame(publishedOf(revision).map(portName).sort(), ['port 2222', 'port 443/udp', 'port 8443'])
  t.strictSame(aboutPorts(notes), [])
  t.strictSame(
    aboutPorts(translationOf({ web: { ports: [port(8000, {}, 8080)] } }, routed('web:8080')).notes),
    ['web does not publish port 8000, since its route takes the place'],
  )
})

t.test('a service without a route cannot have them beside routes, unless it runs so', async t => {
  const line =
    'services.proxy.ports: port 443 belongs to the routes. Give proxy a route, as by --route HOST=https://proxy:443, or publish it under another number'
  for (const mode of [{}, HOST])
    t.strictSame(translationOf({ web: {}, proxy: { ports: [port(443, mode)] } }, routed('web:80')).refusals, [
      line,
    ])
  const services = { web: {}, proxy: { ports: [port(443, HOST)] } }
  const running = revisionOf(services)
  t.strictSame(translationOf(services, { ...routed('web:80'), running }).refusals, [line])
  running.routes = revisionOf({ web: {} }, routed('web:80')).routes
  const again = translationOf(services, { ...routed('web:80'), running })
  t.strictSame([again.refusals, aboutPorts(again.notes)], [[], [line]])
})

t.test("Docker's ports clash with those of other apps, in both directions", async t => {
  const blog = (ports, options) => appOf('blog', revisionOf({ web: { ports } }, { app: 'blog', ...options }))
  const router = blog([], routed('web:80', 'blog.org'))
  const route = { 'a.shop.org': 'web:80' }
  for (const [ports, routes, other, expected] of [
    [[port(80, HOST)], {}, router, /^services.web.ports: port 80 belongs to the routes of the app blog/],
    [[], route, blog([port(443, HOST)]), /^routes: they need port 443, and the app blog publishes it/],
    [[port(25, HOST)], {}, blog([port(25)]), /^services.web.ports: the app blog has port 25\. /],
    [[port(25)], {}, blog([port(25, HOST)]), /^services.web.ports: the app blog has port 25\. /],
    [[port(53, UDP)], {}, blog([port(53, UDP)]), /the app blog has port 53\/udp.* placement constraints$/],
    [[port(80, HOST)], route, router, /^$/],
    [[port(443, UDP)], {}, router, /^$/],
    [[port('80-90', {}, 80)], {}, router, /^$/],
    [[port(25, { ...HOST, host_ip: '10.0.0.1' })], {}, blog([port(25, { host_ip: '10.0.0.2' })]), /^$/],
  ])
    t.match(plan({ web: { ports } }, routes, other)[0].join('\n'), expected)

  const [bound, none] = [{ web: { ports: [port(80, HOST)] } }, { web: {} }]
  const [refusals, notes] = plan(bound, {}, router, appOf('shop', revisionOf(bound)))
  t.strictSame([refusals, notes.length], [[], 1], 'a clash that runs is a note')
  const app = appOf('shop', revisionOf(bound), revisionOf(none, { number: 2 }))
  t.throws(() => planRollback(app, {}, { view, apps: [app, router] }), /cannot run again: .*port 80 belongs/)
})

t.test('two services have one port of Docker only if they can be kept apart', async t => {
  const ports = [port(53, UDP)]
  const [home, zoned] = [
    { ports, ...AT_HOME },
    { ports, deploy: { placement: { constraints: ['node.labels.zone == a'] } } },
  ]
  t.match(plan({ a: home, b: home }, {})[0].join(), /^services.b.ports: a has port 53\/udp/)
  t.match(plan({ a: zoned, b: { ports } }, {})[0].join(), /^services.b.ports: a has port 53\/udp/)
  t.strictSame(plan({ a: { ports, scale: 0 }, b: { ports } }, {}), [[], []])
  t.strictSame(plan({ a: home, b: zoned }, {})[0], [])
  t.strictSame(plan({ a: home }, {}, appOf('blog', revisionOf({ a: home }, { app: 'blog' }))), [
    [],
    ['services.a.ports: the app blog has port 53/udp, so the two cannot share a machine'],
  ])
})
