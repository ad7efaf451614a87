// Plans with data that another app has, and with things that one machine has.

import t from 'tap'
import { bind, projectOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { keyOf } from '../revision.ts'
import { headForUndeploy } from '../rollout/begin.ts'
import { namesOf } from '../rollout/view.ts'
import { translate } from '../translate/translate.ts'
import { planOf } from './plan.ts'

const CHOICES = { routes: {}, scale: {}, data: [] }
const reads = (path, target = path) => ({ ...bind(path, target), read_only: true })
const path = source => [{ db: { volumes: [bind(source, '/data')] } }]
const named = definition => [{ db: { volumes: [volume('db', '/data')] } }, { volumes: { db: definition } }]
const bound = device => named({ driver_opts: { type: 'none', o: 'bind', device } })
const nfs = (device, o = '') => named({ driver_opts: { type: 'nfs', o, device } })
const FIXED = named({ name: 'shop-db' })

function clusterOf(count) {
  const ids = ['one', 'two', 'three'].slice(0, count)
  const machines = new Map(ids.map(id => [id, { id, name: id, ip: id, metadata: {} }]))
  return { apps: [], view: { units: new Map(), states: new Map(), machines } }
}

function plan(cluster, app, [services, top], flags = {}) {
  const request = { project: projectOf(services, { app, top }), choices: CHOICES, ...flags }
  return planOf(request, { ...cluster, app: cluster.apps.find(({ name }) => name === app) }, {})
}

/** Adds an app that runs on the machine `on`, without asking a plan. `older` makes its revision one of 9600a615. */
function run(cluster, name, [services, top], { on = 'one', older = revision => revision } = {}) {
  const project = projectOf(services, { app: name, top })
  const revision = older(
    translate({ project, choices: CHOICES, number: 1, dataPaths: [], images: {} }).revision,
  )
  for (const service of revision.services)
    for (const unit of namesOf(name, service)) {
      const options = parseUnit(service.unit)
      cluster.view.units.set(unit, { name: unit, options, desiredState: 'launched', machineID: on })
      cluster.view.states.set(unit, [{ name: unit, machineID: on, systemdActiveState: 'active' }])
    }
  const home = revision.homeMetadata && { home: { id: on, name: on } }
  const numbers = { target: 1, good: 1, before: 0, last: 1 }
  const head = { phase: 'running', ...numbers, dataPaths: [], made: revision.data.map(keyOf), ...home }
  const app = { name, index: 1, head, revisions: new Map([[1, revision]]) }
  cluster.apps.push(app)
  return app
}

t.test("a copy of an app is refused if it would write the first one's data", async t => {
  const cluster = clusterOf(3)
  run(cluster, 'shop', FIXED)
  const { body, revision } = plan(cluster, 'shop-staging', FIXED)
  t.strictSame(body.refusals, [
    'volumes: volume shop-db is data of the app shop on one. For data of its own, give it another name, or choose another machine by --home; to let both apps write it, add --share shop-db',
  ])
  t.strictSame(
    [revision, body.notes.at(-1)],
    [undefined, 'shop-staging is a new app. If you mean the app shop, add -p shop'],
  )
  t.equal(plan(cluster, 'shop-staging', FIXED, { home: 'one' }).body.refusals.length, 1)
  t.strictSame(plan(cluster, 'shop-staging', FIXED, { home: 'two' }).body.refusals, [])
  t.match(plan(cluster, 'shop-staging', named({})).body.notes.at(-1), /is a new app, with new data/)
})

t.test('the same files are found under every name', async t => {
  const global = ([{ db }, top]) => [{ db: { ...db, deploy: { mode: 'global' } } }, top]
  for (const [name, first, second, count = 1, home = 'one'] of [
    ['a host path', path('/srv/db'), path('/srv/db')],
    ['a path below', path('/srv/db'), path('/srv/db/copy')],
    ['a path above', path('/srv/db/shop'), path('/srv/db')],
    ['its place in /var', path('/srv/db'), path('/var/srv/db')],
    ['a folder below /etc', path('/etc/ntfy'), path('/etc/ntfy')],
    ['a project folder', path('./db'), path('/var/lib/apps/shop/project')],
    ["a volume's own folder", FIXED, path('/var/lib/docker/volumes/shop-db/_data')],
    ['two volumes on one folder', bound('/srv/db'), bound('/srv/db/')],
    ['a volume on a path', path('/srv/db'), bound('/srv/db/a')],
    ['a file server', nfs(':/db', 'addr=nas,rw'), nfs('nas:/db/a'), 1, 'two'],
    ['a global service', FIXED, global(FIXED), 1, 'two'],
    ['beside a global service', global(path('/srv/db')), path('/srv/db'), 1, 'two'],
    ['another machine', path('/srv/db'), path('/srv/db'), 0, 'two'],
    ['a name that begins alike', path('/srv/db'), path('/srv/db2'), 0],
    ['another file server', nfs(':/db', 'addr=nas'), nfs(':/db', 'addr=other'), 0],
    ['project folders', path('./db'), path('./db'), 0],
    ['a reader', path('/srv/db'), [{ db: { volumes: [reads('/srv/db')] } }], 0],
    ['a writer beside a reader', [{ db: { volumes: [reads('/srv/db')] } }], path('/srv/db'), 0],
    ["the machine's own folders", path('/var/log'), path('/var/log'), 0],
    ['an external volume', FIXED, named({ name: 'shop-db', external: true }), 0],
  ]) {
    const cluster = clusterOf(2)
    run(cluster, 'shop', first)
    const { refusals } = plan(cluster, 'copy', second, { home }).body
    t.strictSame(
      refusals.map(line => /data of the app shop/.test(line)),
      Array(count).fill(true),
      name,
    )
  }
})

t.test('data is taken while its app is undeployed, is being deployed, or is moving there', async t => {
  const refused = change => {
    const cluster = clusterOf(2)
    const app = run(cluster, 'shop', FIXED)
    Object.assign(app, change(app, cluster.view))
    return ['one', 'two'].filter(home => plan(cluster, 'copy', FIXED, { home }).body.refusals.length > 0)
  }
  const removed = (app, view) => ({
    head: { ...headForUndeploy(app, false, view), phase: 'removed', good: 0, target: 0 },
    revisions: new Map(),
  })
  const first =
    phase =>
    ({ head }) => ({ head: { ...head, phase, good: 0, made: [], home: undefined } })
  t.strictSame(refused(removed), ['one'])
  t.strictSame(refused(first('preparing')), ['one', 'two'])
  t.strictSame(refused(first('failed')), [])
  t.strictSame(
    refused(({ head }) => ({ head: { ...head, newHome: { id: 'two', name: 'two' } } })),
    ['one', 'two'],
  )
})

t.test('sharing is asked for once, and apps that share already keep deploying', async t => {
  const cluster = clusterOf(2)
  run(cluster, 'shop', FIXED)
  const note = 'volume shop-db is data of the app shop on one, and copy writes it too'
  const asked = plan(cluster, 'copy', FIXED, { home: 'one', share: ['shop-db'] })
  t.strictSame([asked.body.reminders, asked.revision.data[0].isShared], [[note], true])
  t.match(plan(cluster, 'copy', FIXED, { home: 'two', share: ['db'] }).body.refusals, [
    /^--share db: no service/,
  ])
  run(cluster, 'copy', FIXED)
  t.strictSame(plan(cluster, 'copy', FIXED).body.refusals, [])
  t.strictSame(plan(cluster, 'shop', FIXED).body.refusals, [])

  run(cluster, 'reader', [{ db: { volumes: [{ ...volume('db', '/data'), read_only: true }] } }, FIXED[1]])
  t.equal(plan(cluster, 'reader', FIXED).body.refusals.length, 2, 'a reader has not asked to write')
  const far = run(cluster, 'far', FIXED, { on: 'two' })
  far.head.phase = 'removed'
  t.equal(plan(cluster, 'far', FIXED, { home: 'one', start: 'empty' }).body.refusals.length, 2, 'a new home')
})

t.test('a thing of one machine ties its service to the home, which the user names', async t => {
  const udp = host_ip => ({ ports: [{ target: 53, published: '53', protocol: 'udp', host_ip }] })
  for (const [service, thing] of [
    [{ devices: ['/dev/ttyUSB0:/dev/ttyUSB0'] }, '/dev/ttyUSB0'],
    [{ devices: ['/dev/dri'] }, '/dev/dri'],
    [{ volumes: [bind('/dev/bus/usb', '/usb')] }, '/dev/bus/usb'],
    [{ volumes: [bind('/dev', '/dev')] }, '/dev'],
    [{ volumes: [bind('/var/run/php.sock', '/s')] }, '/var/run/php.sock'],
    [{ volumes: [reads('/tmp/.X11-unix')] }, '/tmp/.X11-unix'],
    [{ volumes: [reads('/var/lib/docker/volumes/x/_data')] }, '/var/lib/docker/volumes/x/_data'],
    [udp('10.0.0.5'), 'address 10.0.0.5'],
    [{ devices: ['/dev/net/tun', '/dev/fuse', '/dev/kmsg'] }],
    [
      {
        volumes: [
          bind('/dev/shm', '/dev/shm'),
          reads('/run/dbus'),
          reads('/run/udev'),
          bind('/tmp/scratch', '/s'),
        ],
      },
    ],
    [
      {
        volumes: ['/etc/localtime', '/etc/ssl/certs', '/etc/ssl', '/etc/os-release', '/var/log'].map(one =>
          reads(one),
        ),
      },
    ],
    [udp('127.0.0.1')],
    [{ devices: ['/dev/dri'], deploy: { mode: 'global' } }],
  ]) {
    const project = [{ web: service, other: {} }]
    const { body, revision } = plan(clusterOf(3), 'shop', project, { home: 'two' })
    t.strictSame(
      [
        revision.services.filter(one => one.isAtHome).map(one => one.name),
        body.notes.filter(note => note.includes('lives at')),
        plan(clusterOf(3), 'shop', project).body.refusals,
      ],
      thing === undefined
        ? [[], [], []]
        : [
            ['web'],
            [`web lives at the app's home, because it needs that machine's ${thing}`],
            [`${thing}: it belongs to one machine, and there are several. Name it by --home MACHINE`],
          ],
      JSON.stringify(service),
    )
  }
  const pair = [{ php: { volumes: [bind('/run/php', '/run/php')] }, web: { volumes: [reads('/run/php')] } }]
  t.strictSame(
    plan(clusterOf(3), 'shop', pair).revision.services.map(one => one.isAtHome),
    [true, true],
  )
})

/** 9600a615 listed no path of the system as data, and spread a service that only reads one or has a device. */
function older(revision) {
  const data = revision.data.filter(datum => !keyOf(datum).startsWith('/etc/'))
  const services = revision.services.map(service => {
    const keys = service.data.filter(key => !key.startsWith('/etc/'))
    if (keys.length > 0 || service.stopsFirst !== '') return { ...service, data: keys }
    const unit = service.unit.replace(/^MachineOf=.*/m, 'Spread=%p@*\nRebalance=no')
    return { ...service, data: [], isAtHome: false, unit }
  })
  return { ...revision, data, services, homeMetadata: services.some(one => one.isAtHome) ? [] : undefined }
}

t.test('a service that is spread stays so, until the home is the machine that runs it', async t => {
  for (const web of [{ devices: ['/dev/ttyUSB0'] }, { volumes: [reads('/etc/ntfy')] }]) {
    const cluster = clusterOf(3)
    run(cluster, 'shop', [{ web }], { on: 'two', older })
    for (const flags of [{}, { home: 'one' }]) {
      const { changes, refusals, reminders } = plan(cluster, 'shop', [{ web }], flags).body
      t.strictSame([changes, refusals], [[], []])
      t.match(reminders, [/^web needs \/.*, and runs on any machine.*add --home two$/])
    }
    const tied = plan(cluster, 'shop', [{ web }], { home: 'two' })
    t.strictSame([tied.revision.services[0].isAtHome, tied.body.reminders], [true, undefined])
  }
})

t.test('a folder below /etc becomes data without a restart, and no new home starts without it', async t => {
  const project = [
    {
      db: {
        volumes: [volume('db', '/data'), reads('/etc/db.conf', '/data/db.conf'), bind('/etc/ntfy', '/n')],
      },
    },
  ]
  const cluster = clusterOf(3)
  run(cluster, 'shop', project, { older })
  const { body, revision } = plan(cluster, 'shop', project)
  t.strictSame(
    body.changes.map(({ sign, name, detail }) => `${sign} ${name} ${detail}`),
    ['+ data /etc/db.conf, as it is on the home', '+ data /etc/ntfy, as it is on the home'],
  )
  t.strictSame([revision.services[0].since, revision.data.length], [1, 3])

  run(cluster, 'push', path('/etc/push'), { older })
  cluster.view.machines.delete('one')
  t.match(plan(cluster, 'push', path('/etc/push'), { home: 'two' }).body.refusals, [
    /add --restore FILE, or --empty/,
  ])
  t.match(plan(cluster, 'new', bound('/srv/new')).body.refusals, [
    /^volume new_db: it belongs to one machine/,
  ])
})

t.test('fleet chooses the home only if a folder below /etc is on all machines, or on none', async t => {
  const refusals = (one, two) => {
    const contents = new Map(Object.entries({ one, two }))
    return plan({ ...clusterOf(2), contents }, 'push', path('/etc/ntfy')).body.refusals
  }
  t.strictSame([refusals([], []), refusals(['/etc/ntfy'], ['/etc/ntfy'])], [[], []])
  t.strictSame(refusals([], ['/etc/ntfy']), [
    '/etc/ntfy: it has content only on two. Add --home two to use that, or name another machine',
  ])
  t.match(refusals([], undefined), [/cannot tell whether it exists on two/])
})
