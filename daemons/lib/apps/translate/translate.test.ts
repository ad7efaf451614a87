import { readFileSync } from 'node:fs'
import t from 'tap'
import {
  after,
  afterJob,
  bind,
  FOLDER,
  fileSource,
  revisionOf,
  translationOf,
  volume,
} from '../../../../test/lib/apps/revisions.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { compileGlob } from '../../fleet/unit/glob.ts'
import { applyChoices, NO_CHOICES } from './choices.ts'
import { imagesOf } from './needs.ts'
import { printOf, unitsText } from './print.ts'
import { requestOf } from './request.ts'
import { SERVICE_KEYS } from './service-keys.ts'
import { composeLabels } from './socket.ts'

const serviceOf = (keys, options) => revisionOf({ web: keys }, options).services[0]
const placesOf = (services, options) =>
  translationOf(services, options).refusals.map(line => line.split(': ')[0])
const section = (unit, name) =>
  parseUnit(unit)
    .filter(option => option.section === name)
    .map(({ name, value }) => `${name}=${value}`)
const port = (published, target, more) => ({ mode: 'ingress', protocol: 'tcp', published, target, ...more })

t.test('a service with data becomes a unit at the home, without its values', async t => {
  const db = {
    image: 'postgres:17',
    environment: { PASSWORD: 'marked', UNSET: null },
    volumes: [volume('db', '/data')],
  }
  const printed = printOf(translationOf({ db }))
  t.strictSame(Object.keys(printed.units), ['shop.home.service', 'shop.db.r1@1.service'])
  const unit = printed.units['shop.db.r1@1.service']
  t.strictSame(section(unit, 'X-Container'), [
    'Image=postgres:17',
    'Mount=shop_db on /data',
    'Variables=PASSWORD',
  ])
  t.strictSame(section(unit, 'X-Fleet'), ['MachineOf=shop.home.service'])
  t.match(unitsText(printed), /^# shop\.home\.service\n\[Unit\]\n.*\n\n# shop\.db\.r1@1\.service\n/s)
  t.notMatch(unitsText(printed), 'marked')
  t.strictSame(printed.containers, {
    'shop.db.r1.1': {
      Hostname: 'db',
      Image: 'postgres:17',
      Env: ['PASSWORD=marked'],
      Labels: { ...composeLabels('shop', 'db', 1), 'orlop.name': 'db.shop' },
      NetworkingConfig: { EndpointsConfig: { shop: { Aliases: [] } } },
      HostConfig: {
        NetworkMode: 'shop',
        DnsSearch: ['shop.cluster.internal', 'cluster.internal'],
        Dns: ['169.254.53.54', '169.254.53.53'],
        Mounts: [{ Type: 'volume', Source: 'shop_db', Target: '/data' }],
      },
    },
  })
})

t.test("keys fill the fields of Docker's request", async t => {
  const device = (PathOnHost, PathInContainer, CgroupPermissions) => ({
    PathOnHost,
    PathInContainer,
    CgroupPermissions,
  })
  const cases = [
    [{ command: ['a$$b', '$$$$'] }, 'Cmd', ['a$b', '$$']],
    [{ entrypoint: [] }, 'Entrypoint', []],
    [{ entrypoint: null }, 'Entrypoint', undefined],
    [{ environment: JSON.parse('{"__proto__":"x","K$$":""}') }, 'Env', ['K$=', '__proto__=x']],
    [{ healthcheck: { disable: true, interval: '1s' } }, 'Healthcheck', { Test: ['NONE'] }],
    [{ healthcheck: { test: ['NONE'] } }, 'Healthcheck', { Test: ['NONE'] }],
    [{ healthcheck: { interval: '1m30s', retries: 2 } }, 'Healthcheck', { Interval: 90e9, Retries: 2 }],
    [{ stop_grace_period: '1.5s' }, 'StopTimeout', 2],
    [{ shm_size: '1024' }, 'ShmSize', 1024],
    [{ memswap_limit: '-1' }, 'MemorySwap', -1],
    [{ cpus: 0.10000000149 }, 'NanoCpus', 1e8],
    [{ mem_limit: 1, deploy: { resources: { limits: { memory: '2' } } } }, 'Memory', 2],
    [{ tmpfs: ['/a:size=1m', '/b'] }, 'Tmpfs', { '/a': 'size=1m', '/b': '' }],
    [
      { ulimits: { core: {}, nofile: { soft: 1, hard: 2 }, nproc: 3 } },
      'Ulimits',
      [
        ['core', 0, 0],
        ['nofile', 1, 2],
        ['nproc', 3, 3],
      ].map(([Name, Soft, Hard]) => ({ Name, Soft, Hard })),
    ],
    [
      { devices: ['/a', '/b:r', { source: '/c', target: '/d' }] },
      'Devices',
      [device('/a', '/a', 'rwm'), device('/b', '/b', 'r'), device('/c', '/d', 'rwm')],
    ],
    [
      { extra_hosts: ['h=host-gateway', 'b=[::1]', 'a:::2'] },
      'ExtraHosts',
      ['a:::2', 'b:::1', 'h:host-gateway'],
    ],
    [{ security_opt: ['systempaths=unconfined'] }, 'MaskedPaths', []],
    [{ pid: 'host' }, 'PidMode', 'host'],
  ]
  for (const [keys, name, wanted] of cases) {
    const { container } = serviceOf(keys)
    t.strictSame(container[name] ?? container.HostConfig[name], wanted, JSON.stringify(keys))
  }
})

t.test('keys decide restarts, placing and the order of a roll-out', async t => {
  const restart = keys => /^Restart=(.*)/m.exec(serviceOf(keys).unit)[1]
  const policy = { restart: 'always', deploy: { restart_policy: { condition: 'none' } } }
  t.strictSame([{}, { restart: 'unless-stopped' }, { restart: 'on-failure:3' }, policy].map(restart), [
    'on-failure',
    'always',
    'on-failure',
    'no',
  ])
  const deploy = {
    placement: { constraints: ['node.labels.disk == ssd', 'node.role == manager'] },
    resources: { reservations: { memory: '2097152', cpus: '0.25' } },
  }
  t.strictSame(section(serviceOf({ deploy }).unit, 'X-Fleet'), [
    'Spread=%p@*',
    'Rebalance=no',
    'MachineMetadata=disk=ssd',
    'MemoryReservation=2M',
    'CPUReservation=250m',
  ])
  const volumes = [volume('v', '/v')]
  t.strictSame(revisionOf({ web: { deploy, volumes } }).homeMetadata, ['disk=ssd'])
  const first = order => ({ deploy: { update_config: { order } } })
  t.strictSame(
    [
      {},
      { volumes },
      { volumes, ...first('start-first') },
      first('stop-first'),
      { network_mode: 'host', ...first('start-first') },
    ].map(keys => serviceOf(keys).stopsFirst !== ''),
    [false, true, false, true, true],
  )
  const optional = { gone: { condition: 'service_started', required: false } }
  const [job, web] = revisionOf({
    job: {},
    web: { scale: 0, depends_on: { ...afterJob('job'), ...optional } },
  }).services
  t.strictSame([job.kind, web.count, web.dependsOn], ['job', 0, ['job']])
  t.match(job.unit, 'Type=oneshot')
  t.notMatch(job.unit, /Restart|ExecStartPost/)
})

t.test('names go to the mesh, and one that only Docker can answer sends the app home', async t => {
  const db = { container_name: 'DB_1', hostname: 'pg', networks: { default: { aliases: ['sql'] } } }
  const plain = revisionOf({ db, web: { links: ['db:store'], hostname: 'www.example.com' } })
  t.strictSame(
    plain.services.map(({ container }) => container.Labels['orlop.name']),
    ['db.shop,db_1.shop,pg.shop,sql.shop,store.shop', 'web.shop'],
  )
  t.equal(plain.homeMetadata, undefined)
  const dotted = revisionOf({
    agent: { deploy: { mode: 'global' } },
    db: {},
    web: { container_name: 'a.b.c' },
  })
  t.strictSame(
    dotted.services.map(({ isAtHome }) => isAtHome),
    [false, true, true],
  )
  t.strictSame(dotted.services[2].container.NetworkingConfig.EndpointsConfig, {
    shop: { Aliases: ['a.b.c'] },
  })
  const top = { networks: { a: { name: 'proxy', external: true }, b: { name: 'bridge', external: true } } }
  t.strictSame(serviceOf({ networks: { a: null, b: null } }, { top }).networks, ['shop', 'proxy'])
  t.equal(revisionOf({ constructor: {}, ['x'.repeat(63)]: {} }).services.length, 2)
})

t.test("ports are the cluster's or Docker's, and a route takes its port away", async t => {
  const ports = [
    port('80', 8080),
    port('70', 70, { host_ip: '::1' }),
    port('53', 53, { protocol: 'udp' }),
    port('9000-9005', 90),
    port(undefined, 60),
    port('81', 81, { mode: 'host' }),
  ]
  const revision = revisionOf({ web: { ports }, 'web.redis': { network_mode: 'none' } })
  t.strictSame(revision.ports, [
    { address: '', published: 80, target: 8080, service: 'web' },
    { address: '::1', published: 70, target: 70, service: 'web' },
  ])
  const on = HostPort => [{ HostIp: '', HostPort }]
  const [{ container, unit }] = revision.services
  t.strictSame(container.HostConfig.PortBindings, {
    '53/udp': on('53'),
    '90/tcp': on('9000-9005'),
    '60/tcp': on(''),
    '81/tcp': on('81'),
  })
  const conflicts = compileGlob(/^Conflicts=(.*)/m.exec(unit)[1])
  t.strictSame(
    ['shop.web.r12@2.service', 'shop.web.redis.r1@1.service'].map(name => conflicts.matches(name)),
    [true, false],
  )
  const routed = revisionOf(
    { web: { ports: [port('22', 8080)] } },
    { choices: { routes: { 'http://A.example/x': 'web' } } },
  )
  t.strictSame(routed.ports, [])
  t.strictSame(routed.routes, [
    { host: 'a.example', path: '/x', isPlain: true, service: 'web', target: 8080 },
  ])
})

t.test('a service keeps its version until its container would differ', async t => {
  const app = (folder, text) => ({ folder, sources: { [`${folder}/conf`]: fileSource(text) } })
  const web = folder => ({ ports: [port('80', 80)], volumes: [bind(`${folder}/conf`, '/conf')] })
  const running = JSON.parse(JSON.stringify(revisionOf({ web: web(FOLDER) }, app(FOLDER, 'a'))))
  const since = (keys, options) =>
    serviceOf({ ...web(FOLDER), ...keys }, { running, ...app(FOLDER, 'a'), ...options }).since
  t.equal(since({}), 1)
  t.equal(since({ scale: 3 }, { choices: { routes: { 'a.example': 'web' } } }), 1, 'a count and a route')
  t.equal(since(web('/srv/copy'), app('/srv/copy', 'a')), 1, 'another copy of the project')
  t.equal(since({}, app(FOLDER, 'b')), 2, 'a file')
  t.equal(since({ environment: { A: '1' } }), 2, 'a variable')
  t.equal(since({ restart: 'no' }), 2, 'the unit')
  t.equal(since({}, { images: { web: { reference: 'web:1@sha256:1', volumes: [] } } }), 2, 'the digest')
  const two = revisionOf({ web: { ...web(FOLDER), scale: 2 } }, { running, ...app(FOLDER, 'a') })
  const request = requestOf(two, two.services[0], 1)
  t.equal(request.Hostname, undefined)
  t.strictSame(request.HostConfig.Mounts, [
    { Type: 'bind', Source: '/run/apps/shop/files/web.r1/0', Target: '/conf', ReadOnly: true },
  ])
})

t.test('all refusals come at once, each with its way out', async t => {
  const services = {
    a: {
      runtime: 'nvidia',
      platform: 'linux/s390x',
      gpus: [{}],
      volumes_from: ['b'],
      mac_address: 'x',
      'x-mine': 1,
      links: [],
    },
    b: { network_mode: 'service:a', ipc: 'container:c', scale: 21, depends_on: after('c') },
    c: {
      networks: { default: { ipv4_address: '10.0.0.2' } },
      ports: [port('2379', 1), port('90', 1)],
      depends_on: after('b'),
    },
    d: {
      ports: [port('90', 2)],
      deploy: { placement: { constraints: ['node.id == 1'] } },
      volumes: [volume('v', '/v')],
      secrets: [{ source: 's' }],
    },
    D: {},
  }
  const options = {
    top: { volumes: { v: { driver: 'rexray' } }, secrets: { s: { external: true } }, models: { m: {} } },
    choices: { scale: { z: 1 }, routes: { 'a b': 'a' } },
  }
  const inServices =
    'a.gpus a.mac_address a.platform a.runtime a.volumes_from b.ipc b.network_mode b.scale c.depends_on c.networks.default.ipv4_address c.ports d d.deploy.placement.constraints d.ports'
  t.strictSame(placesOf(services, options).sort(), [
    '--route a b',
    '--scale z',
    'models',
    'secrets.s.external',
    ...inServices.split(' ').map(place => `services.${place}`),
    'volumes.v.driver',
  ])
  const { revision, refusals } = translationOf(services, options)
  t.equal(revision, undefined)
  t.strictSame(
    refusals.filter(line => !/^[^:]+: .+\. [A-Z].+$/.test(line)),
    [],
  )
  const many = (count, make) => Array.from({ length: count }, (_, at) => make(at))
  t.strictSame(placesOf({}), ['services'])
  t.strictSame(placesOf(Object.fromEntries(many(101, at => [`s${at}`, {}]))), ['services'])
  t.strictSame(placesOf({ web: { ports: many(101, at => port(`${8000 + at}`, 80)) } }), ['ports'])
  for (const app of ['unit', 'host', 'A', 'a.b', 'x'.repeat(41)])
    t.strictSame(placesOf({ web: {} }, { app }), ['name'])
})

t.test('an ignored key gets one note, or none if it means nothing', async t => {
  const keys = {
    logging: { driver: 'local' },
    expose: ['80'],
    platform: 'linux/amd64',
    network_mode: 'bridge',
    deploy: { endpoint_mode: 'vip' },
  }
  t.strictSame(translationOf({ a: keys, b: keys }).notes, [
    'deploy.endpoint_mode is ignored: it is a setting of Swarm (a, b)',
    'logging is ignored: output goes to the journal (a, b)',
  ])
})

t.test("the user's text stays on one short line of the unit", async t => {
  const environment = { 'A\n[Service]\u2028\\': '', ['é'.repeat(400)]: '' }
  const lines = section(serviceOf({ environment, tmpfs: ['/a %n\\'] }).unit, 'X-Container')
  t.equal(lines[1], 'Mount=tmpfs on "/a %n\\\\"')
  t.match(lines[2], /^Variables="A\\n\[Service\]\\u2028\\\\" "é+…$/)
  t.ok(Buffer.byteLength(lines[2]) <= 500)
})

t.test('choices are remembered until an empty value takes them back', async t => {
  const first = applyChoices(NO_CHOICES, { routes: { h: 'a' }, scale: { a: '2', b: '0' }, data: ['/x/'] })
  t.strictSame(first, { routes: { h: 'a' }, scale: { a: 2, b: 0 }, data: ['/x'] })
  t.strictSame(applyChoices(first, { routes: { h: '' }, scale: { a: '' }, data: ['', '/y'] }), {
    routes: {},
    scale: { b: 0 },
    data: ['/y'],
  })
  t.throws(() => applyChoices(first, { routes: {}, scale: { a: '-1' }, data: [] }), /invalid --scale a=-1/)
  t.throws(() => applyChoices(first, { routes: {}, scale: {}, data: ['x'] }), /absolute path/)
})

t.test('imagesOf tells pulled images from built ones', async t => {
  t.strictSame(
    imagesOf({ services: { a: { image: 'x', pull_policy: 'always' }, b: { build: { context: '.' } } } }),
    [
      { service: 'a', name: 'x', isBuilt: false, pullPolicy: 'always' },
      { service: 'b', name: '', isBuilt: true, pullPolicy: '' },
    ],
  )
})

t.test('the manual names each key of a service', async t => {
  const page = readFileSync(new URL('../../../../docs/apps-compose.md', import.meta.url), 'utf8')
  t.strictSame(
    Object.keys(SERVICE_KEYS).filter(key => !new RegExp(`\`${key}[\`.:]`).test(page)),
    [],
  )
})

t.test("a service that runs Docker's own attach is not restarted for the script", async t => {
  const running = revisionOf({ web: {} })
  const [old] = running.services
  old.unit = old.unit
    .replace(/^(ExecSearchPath|OpenFile)=.*\n/gm, '')
    .replace('=docker ', '=/usr/bin/docker ')
  t.match(old.unit, /^ExecStartPre=.*\nExecStart=\/usr\/bin\/docker start --attach/m)
  t.strictSame(serviceOf({}, { running }), old)
  t.match(serviceOf({ command: ['new'] }, { running }).unit, /^ExecStart=docker /m)
})

t.test('only a job takes a timeout, and only a duration', async t => {
  const refusals = (text, depends_on) =>
    translationOf({ migrate: { labels: { 'orlop.timeout': text } }, web: { depends_on } }).refusals
  t.strictSame(refusals('30m', afterJob('migrate')), [])
  t.match(refusals('soon', afterJob('migrate')), [
    /^services.migrate.labels.orlop.timeout: it is not a duration/,
  ])
  t.match(refusals('30m', after('migrate')), [/only a job has a timeout/])
})
