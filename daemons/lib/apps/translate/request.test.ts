import t from 'tap'
import { revisionOf, translationOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { neighboursOf } from './networks.ts'
import { oneOffRequest, requestOf } from './request.ts'
import { composeLabels } from './socket.ts'
import { translate } from './translate.ts'

function request(web, options, imageCheck) {
  const revision = revisionOf({ web }, options)
  return requestOf(revision, revision.services[0], 1, imageCheck)
}

t.test("a check comes soon after the start, also an image's", async t => {
  const times = (healthcheck, image) => {
    const { StartPeriod, StartInterval } = request({ healthcheck }, {}, image).Healthcheck ?? {}
    return [StartPeriod / 1e9, StartInterval / 1e9].join()
  }
  const [test, image] = [['CMD', 'true'], { Test: ['CMD', 'true'], Interval: 300e9 }]
  t.equal(times({ test }), '30,5')
  t.equal(times({ test, interval: '2m', start_period: '30s' }), '120,5')
  t.equal(times({ test, interval: '1s', start_period: '1m' }), '60,1')
  t.equal(times({ test, start_interval: '20s' }), '30,20')
  t.equal(times(undefined, image), '300,5')
  t.equal(times({ interval: '10s' }, { ...image, StartPeriod: 40e9, StartInterval: 2e9 }), '40,2')
  t.strictSame(request({ healthcheck: { disable: true } }, {}, image).Healthcheck, { Test: ['NONE'] })
  t.equal(request({}).Healthcheck, undefined)
})

t.test('only a service whose versions never overlap has its name as host name', async t => {
  const hostOf = web => request(web).Hostname
  const stopsFirst = { deploy: { update_config: { order: 'stop-first' } } }
  t.strictSame([{}, { volumes: [volume('db', '/data')] }, stopsFirst].map(hostOf), [undefined, 'web', 'web'])
})

t.test('Docker gets a reservation of memory that it takes', async t => {
  const of = web => request(web).HostConfig.MemoryReservation
  const cases = [
    { mem_reservation: 8 << 20 },
    { mem_reservation: 1 << 20 },
    { mem_reservation: 9 << 20, mem_limit: 8 << 20 },
  ]
  t.strictSame(cases.map(of), [8 << 20, undefined, undefined])
})

t.test('the mesh answers the names, and Docker only those that the mesh cannot', async t => {
  const top = { networks: { proxy: { name: 'proxy' }, back: { name: 'shop_back' } } }
  const { HostConfig, NetworkingConfig } = request(
    { networks: { proxy: { aliases: ['www', 'a.b.c'] }, back: {} } },
    { top },
  )
  t.strictSame([HostConfig.Dns, HostConfig.DnsOptions], [['169.254.53.54', '169.254.53.53'], undefined])
  t.strictSame(NetworkingConfig.EndpointsConfig, {
    shop: { Aliases: ['a.b.c'] },
    proxy: { Aliases: ['a.b.c'] },
  })
  t.strictSame(
    request({ network_mode: 'host' }).HostConfig.DnsOptions,
    ['ndots:1'],
    'it has no name server of Docker',
  )
})

t.test("the name that Compose gives another app's network leads to that app", async t => {
  const front = revisionOf({ web: { networks: { edge: {} } } }, { app: 'front' })
  const joined = name => {
    const top = { networks: { theirs: { external: true, name } } }
    const compose = { services: { web: { image: 'a', networks: { theirs: {} } } }, ...top }
    const project = { name: 'blog', folder: '/blog', compose, sources: {}, variables: {} }
    const neighbours = neighboursOf([front, { app: 'old' }])
    return translate({ project, choices: front.choices, number: 1, dataPaths: [], images: {}, neighbours })
      .revision.services[0].networks
  }
  t.strictSame(joined('front_edge'), ['blog', 'front_edge', 'front'])
  t.strictSame(joined('old_default'), ['blog', 'old_default', 'old'])
  t.strictSame(joined('front_other'), ['blog', 'front_other'])
  t.match(
    translationOf({ web: { networks: { p: {} } } }, { top: { networks: { p: { name: 'p' } } } }).notes,
    {
      length: 1,
      0: /reach one another by name, on any machine \(p\)$/,
    },
  )
})

t.test("a one-off container has none of the service's ports, names and checks", async t => {
  const ports = [{ target: 53, published: '53', protocol: 'udp' }]
  const web = {
    ports,
    environment: { A: '1', B: '2' },
    hostname: 'web.example.org',
    healthcheck: { test: ['CMD', 'true'] },
  }
  const order = { command: ['id'], user: 'root', variables: ['A=3'], hasTerminal: false }
  const made = oneOffRequest('shop', revisionOf({ web }).services[0], 'run-1', order)
  t.strictSame(
    [
      made.Cmd,
      made.User,
      made.Env,
      made.Labels,
      made.Healthcheck,
      made.Hostname,
      made.HostConfig.PortBindings,
      made.HostConfig.AutoRemove,
    ],
    [
      ['id'],
      'root',
      ['B=2', 'A=3'],
      { ...composeLabels('shop', 'web', 0), 'orlop.name': 'run-1.shop' },
      { Test: ['NONE'] },
      undefined,
      undefined,
      true,
    ],
  )
})
