import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { damaged, dockerContainer, dockerNetwork, idOf, instance } from '../../../test/lib/mesh-names.ts'
import { Random } from '../../../test/lib/random.ts'
import { deathIn, leavesTrustToUser, parseContainers, parseNetworks, parseRun } from './docker.ts'
import { reportOf, trustedOf } from './local.ts'
import { isContainerName, machineNames, unitNames } from './name.ts'
import { decodeReport, INSTANCES_MAX, NO_REPORT } from './report.ts'

const NETWORKS = [
  dockerNetwork('bridge', '10.184.8.0/24'),
  dockerNetwork('shop', '10.184.9.0/26'),
  dockerNetwork('closed', '10.184.9.64/26', { Internal: true }),
  dockerNetwork('away', '192.168.5.0/24'),
  dockerNetwork('lan', '10.184.9.128/26', { Driver: 'macvlan' }),
  { Name: 'host', Driver: 'host', IPAM: { Config: null } },
]

function listingOf(containers, networks = NETWORKS) {
  return { containers: parseContainers(containers), networks: parseNetworks(networks) }
}

function report(containers, more = {}) {
  const machine = { address: '172.17.8.101', block: '10.184.8.0/21', drained: new Set(), active: '' }
  return reportOf({ ...listingOf(containers), ...machine, ...more })
}

t.test('names', async t => {
  const good = ['web', 'web.shop', 'a.b.c', 'my_app-1', 'unit.web', 'x'.repeat(63)]
  const bad = [
    '',
    'a.b.c.d',
    'a..b',
    'web.',
    'Web',
    'a b',
    'x'.repeat(64),
    'unit',
    'a.machine',
    '10-184-8-2',
    'a\n',
  ]
  t.strictSame([...good, ...bad].filter(isContainerName), good)
  t.strictSame(unitNames('web.service'), ['web.unit'])
  t.strictSame(unitNames('Web@1.service'), ['web.unit', '1.web.unit'])
  t.strictSame(unitNames('web@a:b.service'), ['web.unit'])
  t.strictSame(machineNames('Core-01'), ['core-01.machine'])
  t.strictSame(machineNames('a.example.org'), ['a.example.org.machine', 'a.machine'])
})

t.test('only a running container that is not starting, unhealthy, paused or drained is healthy', async t => {
  const stateOf = (sample, more) => report([dockerContainer('web', sample)], more).report.instances[0]?.state
  t.equal(stateOf({ status: 'Up 3 minutes' }), 'healthy')
  t.equal(stateOf({ status: 'Up 2 minutes (healthy)' }), 'healthy')
  t.equal(stateOf({ status: 'Up 2 seconds (health: starting)' }), 'starting')
  t.equal(stateOf({ status: 'Up About a minute (unhealthy)' }), 'unhealthy')
  t.equal(stateOf({ state: 'paused', status: 'Up 3 minutes (Paused)' }), 'unhealthy')
  t.equal(stateOf({ state: 'restarting', status: 'Restarting (1) 2 seconds ago' }), undefined)
  t.equal(stateOf({}, { drained: new Set([idOf('web')]) }), 'drained')
})

t.test('a container counts once, in the first of its networks that others reach', async t => {
  const placesOf = (networks, more) =>
    report([dockerContainer('web', { networks })], more).report.instances.map(
      one => `${one.network} ${one.address}`,
    )
  t.strictSame(
    placesOf({ shop: '10.184.9.2', bridge: '10.184.8.2', away: '192.168.5.2' }),
    ['shop 10.184.9.2'],
    'the network that it was created with comes first',
  )
  t.strictSame(placesOf({ away: '192.168.5.2', shop: '10.184.9.2', bridge: '10.184.8.2' }), [
    'bridge 10.184.8.2',
  ])
  t.strictSame(placesOf({ closed: '10.184.9.66', lan: '10.184.9.130', shop: '10.184.9.2' }), [
    'shop 10.184.9.2',
  ])
  t.strictSame(placesOf({ closed: '10.184.9.66', none: '' }), [])
  t.strictSame(placesOf({ bridge: '10.184.8.2' }, { block: undefined }), [])
  t.strictSame(placesOf({ host: '' }, { block: undefined }), ['host 172.17.8.101'])
  t.strictSame(report([]).report.networks, { bridge: '10.184.8.0/24', shop: '10.184.9.0/26' })
})

t.test(
  'a network whose containers may not reach one another is closed to those of other machines',
  async t => {
    const Options = { 'com.docker.network.bridge.enable_icc': 'false' }
    const networks = [dockerNetwork('bridge', '10.184.8.0/24', { Options }), NETWORKS[1]]
    const made = report([], listingOf([dockerContainer('web')], networks)).report
    t.strictSame(made.networks, { shop: '10.184.9.0/26' })
    t.strictSame(made.instances[0].names, ['web'], 'machines still find its containers')
  },
)

t.test('labels', async t => {
  const read = labels => {
    const { report: made, problems } = report([
      { ...dockerContainer('x', { labels }), Names: ['/b/link', '/My_Web'] },
    ])
    return [made.instances[0]?.names, made.instances[0]?.port, problems.map(line => line.split(';')[0])]
  }
  t.strictSame(read({}), [['my_web'], null, []])
  t.strictSame(read({ 'orlop.name': 'Web.Shop, api,api', 'orlop.port': '8080' }), [
    ['web.shop', 'api'],
    8080,
    [],
  ])
  t.strictSame(read({ 'orlop.name': '' }), [undefined, undefined, []], 'an empty label hides it')
  t.strictSame(read({ 'orlop.name': 'a\nb,ok', 'orlop.port': '0x50' }), [
    ['ok'],
    null,
    [
      'container "My_Web": ignored the invalid name "a b"',
      'container "My_Web": ignored the invalid port "0x50"',
    ],
  ])
})

t.test("an app's job has no name, and its user is not told to set one", async t => {
  const problemsOf = labels => report([dockerContainer('shop.dump.r1.1004', { labels })]).problems
  t.strictSame(problemsOf({ 'orlop.app': 'shop' }), [])
  t.match(problemsOf({}), [/ignored the invalid name/])
})

t.test('trusted are the addresses on bridges of running containers with the label', async t => {
  const labels = { 'orlop.trusted': 'true' }
  const listing = listingOf([
    dockerContainer('a', {
      labels,
      networks: { away: '192.168.5.2', bridge: '10.184.8.2', lan: '10.184.8.9' },
    }),
    dockerContainer('b', { labels: { 'orlop.trusted': 'false' }, networks: { bridge: '10.184.8.3' } }),
    dockerContainer('c', { labels, state: 'restarting', networks: { bridge: '10.184.8.4' } }),
  ])
  t.strictSame(trustedOf(listing), ['192.168.5.2', '10.184.8.2'])
  t.equal(leavesTrustToUser({ Id: 'sha256:1', Config: { Labels: null } }), true)
  t.equal(leavesTrustToUser({ Id: 'sha256:1', Config: { Labels: labels } }), false)
  t.equal(leavesTrustToUser(undefined), false)
})

t.test('a report past the limits is cut by its owner, and refused by the others', async t => {
  const names = Array.from({ length: 9 }, (_, n) => `n${n}`).join()
  const many = Array.from({ length: INSTANCES_MAX }, (_, n) => dockerContainer(`c${n}`))
  const made = report([...many, dockerContainer('x', { labels: { 'orlop.name': names } })])
  t.strictSame(made.problems, ['ignored all but 8 names of "x"', 'ignored all but 2048 containers'])
  t.equal(decodeReport(made.report).instances.length, INSTANCES_MAX)
  t.throws(() => decodeReport({ instances: [...made.report.instances, null] }), {
    message: 'invalid instances: must be a list of at most 2048',
  })
})

t.test('the decoder', async t => {
  const web = instance('web', '10.184.8.2')
  t.strictSame(decodeReport({ later: 1 }), NO_REPORT)
  t.strictSame(decodeReport({ instances: [{ ...web, later: 1 }] }).instances, [web])
  for (const [field, fields] of [
    ['networks', { networks: [] }],
    ['networks[0]', { networks: { a: '10.184.8.1/24' } }],
    ['networks[0]', { networks: { 'a\u001b': '10.184.8.0/24' } }],
    ['units[1]', { units: ['a.service', 'a.timer'] }],
    ['instances[0].names[0]', { instances: [{ ...web, names: ['core-1.machine'] }] }],
    ['instances[0].address', { instances: [{ ...web, address: '10.184.8.02' }] }],
    ['instances[0].port', { instances: [{ ...web, port: 65536 }] }],
    ['instances[0].container', { instances: [{ ...web, container: 'abc' }] }],
    ['instances[0].state', { instances: [{ ...web, state: 'unreachable' }] }],
  ])
    t.throws(() => decodeReport(fields), { message: `invalid ${field}: must be` })
})

t.test('whatever Docker and fleet say, the report is one that the others accept', async t => {
  const random = new Random(1)
  const labels = { 'orlop.name': 'web.shop,api', 'orlop.port': '80', 'orlop.trusted': 'true' }
  const sample = {
    containers: [dockerContainer('a', { labels }), dockerContainer('b')],
    networks: NETWORKS.slice(0, 2),
  }
  const counts = { accepted: 0, refused: 0 }
  for (let round = 0; round < 2_000; round++) {
    const { containers, networks } = damaged(damaged(sample, random), random) ?? {}
    const active = String(damaged('web@1.service\ndb.service\n', random))
    const { report: made } = report([], { ...listingOf(containers, networks), active })
    if (JSON.stringify(decodeReport(made)) !== JSON.stringify(made)) t.fail(`round ${round}`)
    parseRun(damaged({ Id: idOf('a'), State: { FinishedAt: 'x' } }, random))
    deathIn(String(damaged('{"Type":"container","Action":"die","Actor":{"ID":"a"}}', random)))
    try {
      decodeReport(decodeReport({ ...damaged(made, random) }))
      counts.accepted++
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      counts.refused++
    }
  }
  t.ok(counts.accepted > 200 && counts.refused > 200, JSON.stringify(counts))
})
