import t from 'tap'
import {
  after,
  afterJob,
  bind,
  FOLDER,
  fileSource,
  projectOf,
  volume,
} from '../../../../test/lib/apps/revisions.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { keyOf } from '../revision.ts'
import { headForDeploy, headForRollback, headForUndeploy } from '../rollout/begin.ts'
import { namesOf } from '../rollout/view.ts'
import { planOf } from './plan.ts'

const NO_CHANGES = { routes: {}, scale: {}, data: [] }
const DB = { volumes: [volume('db', '/data')] }
const ARCHIVE = { format: 1, app: 'shop', data: ['volume shop_db'] }
const machine = (id, name, metadata = {}) => [id, { id, name, ip: `10.0.0.${name.at(-1)}`, metadata }]

/** A cluster of two machines in which no app runs. */
function empty() {
  const machines = new Map([machine('aa11', 'core-1', { disk: 'ssd' }), machine('aa22', 'core-2')])
  return { app: undefined, apps: [], view: { units: new Map(), states: new Map(), machines } }
}

function plan(cluster, services, { choices, images = {}, home, start, archive, flags, ...options } = {}) {
  const request = {
    project: projectOf(services, options),
    choices: { ...NO_CHANGES, ...choices },
    home,
    start,
    archive,
    ...flags,
  }
  return planOf(request, cluster, images)
}

/** Returns the cluster in which these services run, all on core-1. */
function running(services, options) {
  const cluster = empty()
  const { revision } = plan(cluster, services, options)
  for (const service of revision.services.filter(({ kind }) => kind !== 'job'))
    for (const name of namesOf(revision.app, service)) {
      cluster.view.units.set(name, {
        name,
        options: parseUnit(service.unit),
        desiredState: 'launched',
        machineID: 'aa11',
      })
      cluster.view.states.set(name, [{ name, machineID: 'aa11', systemdActiveState: 'active' }])
    }
  const made = revision.data.map(keyOf)
  const dataPaths = revision.data.flatMap(({ source }) => source ?? [])
  const head = {
    phase: 'running',
    target: 1,
    good: 1,
    before: 0,
    last: 1,
    touched: [],
    jobsDone: [],
    made,
    dataPaths,
  }
  if (made.length > 0) head.home = { id: 'aa11', name: 'core-1' }
  const app = { name: revision.app, index: 7, head, revisions: new Map([[1, revision]]) }
  return { ...cluster, app, apps: [app] }
}

const lines = ({ body }) => body.changes.map(({ sign, name, detail }) => `${sign} ${name} ${detail}`.trim())
const refusals = ({ body }) => body.refusals.join('\n')

t.test('a new app is listed in the order of its start', async t => {
  const services = {
    app: { depends_on: afterJob('migrate'), ports: [{ target: 80, published: '8080' }] },
    migrate: { depends_on: after('store') },
    store: DB,
    watch: { deploy: { mode: 'global' } },
  }
  const made = plan(empty(), services, { choices: { scale: { app: '2' } } })
  t.strictSame(lines(made), [
    '+ store store:1, with its data: volume shop_db',
    '+ migrate migrate:1, a job',
    '+ app app:1, 2 instances',
    '+ watch watch:1, on every machine',
    '+ port 8080 -> app:80',
  ])
  t.strictSame([made.body.revision, made.body.index, made.body.refusals], [1, 0, []])
})

t.test('a change is named, and no value is shown', async t => {
  const version = word => ({
    web: {
      environment: { KEPT: 'x', TOKEN: `${word}-secret` },
      command: [`${word}-secret`],
      labels: { auth: `${word}-secret` },
      cap_add: [word === 'old' ? 'NET_RAW' : 'NET_ADMIN'],
      volumes: [bind('./key', '/key')],
    },
  })
  const sources = word => ({ sources: { [`${FOLDER}/key`]: fileSource(`${word}-secret`) } })
  const cluster = running(version('old'), sources('old'))
  t.strictSame(lines(plan(cluster, version('old'), sources('old'))), [])
  const made = plan(cluster, version('new'), sources('new'))
  t.strictSame(lines(made), ['~ web environment: TOKEN; labels: auth; files: /key; command; cap_add'])
  t.notMatch(JSON.stringify(made.body), 'secret')
  t.strictSame([made.body.revision, made.body.index], [2, 7])
})

t.test('images, counts, removals, jobs and services that stop first', async t => {
  const services = { db: DB, job: {}, web: { depends_on: afterJob('job') } }
  const cluster = running(services)
  t.strictSame(lines(plan(cluster, { ...services, db: { ...DB, image: 'db:2' } })), [
    '~ db image: db:2; stops first: it has data',
  ])
  const images = { db: { reference: 'db:1@sha256:1', volumes: [], hasHealthCheck: true, startPeriodMs: 0 } }
  t.match(lines(plan(cluster, services, { images })), [/^~ db image: a newer db:1;/])
  t.strictSame(lines(plan(cluster, services, { choices: { scale: { web: '3' } } })), [
    '~ job runs again',
    '~ web 3 instances, not 1',
  ])
  t.strictSame(lines(plan(cluster, { job: {}, web: services.web })), ['- db its data stays: volume shop_db'])
  cluster.view.states.delete('shop.db.r1@1.service')
  t.strictSame(lines(plan(cluster, services)), ['~ db is not ready'])
})

t.test('the app remembers its choices', async t => {
  const cluster = running({ web: {} }, { choices: { scale: { web: '2' } } })
  t.strictSame(lines(plan(cluster, { web: {} })), [])
  t.strictSame(lines(plan(cluster, { web: {} }, { choices: { scale: { web: '' } } })), [
    '~ web 1 instance, not 2',
  ])
})

t.test('the refusals that need the cluster come at once', async t => {
  const port = host_ip => ({ ports: [{ target: 80, published: '8080', host_ip }] })
  const cluster = running({ web: {} })
  cluster.app.head.phase = 'rolling'
  cluster.apps.push(running({ web: port('10.0.0.1') }, { app: 'blog' }).app)
  const placed = value => ({ deploy: { placement: { constraints: [`node.labels.disk == ${value}`] } } })
  const services = { a: { build: { context: '.' } }, b: port(), c: placed('tape'), d: placed('ssd') }
  const made = plan(cluster, services, { choices: { routes: { 'example.com': 'd:80' } } })
  t.strictSame(
    made.body.refusals.map(line => line.split(/[:;] /)[0]),
    ['shop is rolling out revision 1', 'services.b.ports', 'services.c.deploy.placement.constraints'],
  )
  t.equal(made.revision, undefined)
  t.equal(refusals(plan({ ...empty(), apps: cluster.apps }, { b: port('10.0.0.2') })), '')
  t.match(refusals(plan(empty(), { db: { ...DB, ...placed('tape') } })), 'disk=tape, which no machine has')
  t.match(refusals(plan(empty(), { db: { ...DB, ...placed('ssd') } }, { home: 'core-2' })), 'core-2 lacks')
})

t.test('--home names one machine', async t => {
  for (const home of ['core-2', 'aa22', 'aa2', '10.0.0.2'])
    t.strictSame(plan(empty(), { db: DB }, { home }).home, { id: 'aa22', name: 'core-2' })
  t.match(refusals(plan(empty(), { db: DB }, { home: 'aa' })), 'it fits several machines')
  t.match(
    refusals(plan(empty(), { db: DB }, { home: '' })),
    'no such machine is up. Name one of core-1, core-2',
  )
  t.match(refusals(plan(empty(), { db: DB }, { start: 'empty' })), 'Add --home')
  t.equal(
    plan(empty(), { web: {} }, { home: 'core-2' }).body.notes.at(-1),
    '--home is ignored: no service has data',
  )
})

t.test('data that is on one machine already needs --home', async t => {
  const services = { db: { volumes: [volume('db', '/data'), bind('/srv/files', '/files')] } }
  const missing = { kind: 'missing', isEmpty: true, bytes: 0 }
  const options = {
    top: { volumes: { db: { name: 'old', external: true } } },
    sources: { '/srv/files': missing },
  }
  t.strictSame(
    plan(empty(), services, options)
      .body.refusals.map(line => line.split(': ')[0])
      .sort(),
    ['/srv/files', 'volume old'],
  )
  t.equal(refusals(plan(empty(), services, { ...options, home: 'core-1' })), '')
  const alone = empty()
  alone.view.machines.delete('aa22')
  t.equal(refusals(plan(alone, services, options)), '')
})

t.test('a home moves only on purpose', async t => {
  const cluster = running({ db: DB })
  const wish = options => plan(cluster, { db: DB }, options)
  const restore = { start: 'restore', archive: ARCHIVE }
  t.strictSame([lines(wish({ home: 'core-1' })), refusals(wish({ home: 'core-1' }))], [[], ''])
  t.match(refusals(wish({ home: 'core-2' })), /undeploy shop.*and add --restore FILE, or --empty/)
  t.match(refusals(wish({ home: 'core-2', start: 'empty' })), /undeploy shop, which keeps the data$/)
  t.match(refusals(wish({ home: 'core-1', start: 'empty' })), 'is the home already')
  t.match(refusals(wish({ home: 'core-1', ...restore })), 'never writes over data')

  cluster.view.machines.delete('aa11')
  t.match(refusals(wish()), /^services.db: core-1 has its data, and is unreachable/)
  t.match(refusals(wish({ home: 'core-1' })), /^services.db: core-1 has its data, and is unreachable/)
  t.match(refusals(wish({ home: 'core-2' })), /To move it, add --restore/)
  const moved = wish({ home: 'core-2', ...restore })
  t.equal(refusals(moved), '')
  t.equal(
    lines(moved).at(-1),
    '~ home core-2, with the data of the archive; the data on core-1 is left alone',
  )
  const foreign = { ...ARCHIVE, data: ['volume other'] }
  t.match(refusals(wish({ home: 'core-2', ...restore, archive: foreign })), "none of this app's data")
})

t.test('--data is uploaded once', async t => {
  const source = `${FOLDER}/notes`
  const services = { web: { volumes: [bind('./notes', '/notes')] } }
  const options = { sources: { [source]: fileSource('text') }, choices: { data: [source] } }
  t.strictSame(plan(empty(), services, options).body.seeds, [
    { source, path: '/var/lib/apps/shop/project/notes' },
  ])
  t.strictSame(plan(running(services, options), services, options).body.seeds, [])
  t.strictSame(plan(empty(), services, { sources: options.sources }).body.seeds, [])
})

const db = (...volumes) => ({ db: { volumes } })
const imagesWith = (...volumes) => ({
  db: { reference: 'db:1', volumes },
  pg: { reference: 'db:1', volumes },
})

function undeployed({ app, view }, more = {}) {
  const head = { ...headForUndeploy(app, false, view), phase: 'removed', target: 0, good: 0, ...more }
  return { ...empty(), app: { ...app, head, revisions: new Map() } }
}

t.test('a service starts without its data only by --abandon', async t => {
  const [named, folder] = [volume('db', '/data'), bind('./db', '/data')]
  const path = '/var/lib/apps/shop/project/db'
  for (const [name, before, now, lost, images = imagesWith()] of [
    ['another HOME', db(bind('/srv/one/d', '/data')), db(bind('/people/two/d', '/data')), '/srv/one/d'],
    ['a renamed volume', db(named), db(volume('new', '/data')), 'shop_db'],
    ['a renamed folder', db(folder), db(bind('./new', '/data')), path],
    ['a bind becomes a volume', db(folder), db(named), path],
    ['a renamed service', db(), { pg: {} }, 'shop_db_data', imagesWith('/data')],
    ['a mistyped target', db(named), db(volume('db', '/dta')), 'shop_db', imagesWith('/data')],
    [
      'other data that exists',
      db(named, volume('b', '/b')),
      db(volume('b', '/data'), volume('b', '/b')),
      'shop_db',
    ],
    ['no mount', db(named), db(), 'shop_db'],
    ['sent files', db(named), db(bind('./file', '/data')), 'shop_db'],
    ['a volume hides a part', db(named), db(named, volume('new', '/data/part')), 'shop_db'],
    ['a path of the system', db(bind('/etc/keys', '/data')), db(named), '/etc/keys'],
    ['a renamed service with its volume', db(named), { pg: DB }],
    ['one more volume', db(named), db(named, volume('new', '/more'))],
    ['the folder above', db(bind('./db/a', '/data/a')), db(folder)],
    ['a removed service', db(named), { web: {} }],
  ]) {
    const options = { images, home: 'core-1', sources: { [`${FOLDER}/file`]: fileSource('x') } }
    const first = running(before, options)
    for (const cluster of [first, undeployed(first)]) {
      const words = flags =>
        plan(cluster, now, { ...options, flags }).body.refusals.map(line => line.split('--abandon ')[1])
      t.strictSame(
        [words({ abandon: ['other'] }), words({ abandon: [lost] })],
        [lost ? [lost] : [], []],
        name,
      )
    }
  }
})

t.test('data is remembered after its service, and also without a record of mounts', async t => {
  const [cluster, renamed, images] = [running({ db: DB }), db(volume('new', '/data')), imagesWith()]
  t.match(
    refusals(plan(undeployed(cluster, { mounts: undefined }), renamed, { images })),
    /--abandon shop_db$/,
  )
  t.match(
    plan({ ...cluster, app: undefined }, { db: DB }, { app: 'shop2' }).body.notes.at(-1),
    /add -p shop$/,
  )
  const { revision } = plan(cluster, { web: {} })
  const head = { ...headForDeploy(cluster.app, revision, cluster.view), phase: 'running', good: 2 }
  cluster.app = { ...cluster.app, head, revisions: new Map([[2, revision]]) }
  t.match(refusals(plan(cluster, renamed)), /--abandon shop_db$/)
  t.equal(
    refusals(plan(running(db(), { images: imagesWith('/data') }), db())),
    '',
    'an image that is not built yet',
  )
})

t.test('a rollback makes no data, and drops none unasked', async t => {
  const { app, view } = running({ db: DB })
  const back = (services, abandon) => {
    app.revisions.set(7, { ...plan(empty(), services, { images: imagesWith() }).revision, number: 7 })
    return headForRollback(app, 7, view, abandon).target
  }
  t.throws(() => back(db(volume('old', '/data'))), /a new, empty volume shop_old/)
  t.throws(() => back(db()), /db has volume shop_db on \/data, but not in revision 7/)
  t.equal(back(db(), ['shop_db']), 7)
  app.head.made.push('volume shop_old')
  t.equal(back(db(volume('old', '/data'))), 7)
})

t.test('a service that wrote to its machine gets that machine as its home', async t => {
  const services = db(bind('/etc/docker', '/keys'))
  const cluster = running(services)
  for (const home of [undefined, 'core-2'])
    t.match(refusals(plan(cluster, services, { home })), /add --home core-1;/)
  t.equal(refusals(plan(cluster, services, { home: 'core-1' })), '')
})

t.test('--send and --empty-data change the kind of one path', async t => {
  const [path, services] = [`${FOLDER}/conf`, db(bind('./conf', '/conf'))]
  const sources = { [path]: fileSource('x') }
  t.match(refusals(plan(running(services), services, { sources })), /is a file here.*--send \.\/conf/)
  const copied = running(services, { sources, choices: { data: [path] } })
  t.match(plan(copied, services, { sources }).body.reminders, [/conf is not used/])
  for (const cluster of [running(services), copied])
    t.strictSame(plan(cluster, services, { sources, flags: { send: [path] } }).revision.data, [])
  const { body, revision } = plan(empty(), services, {
    sources,
    choices: { data: [FOLDER] },
    flags: { emptyData: [path] },
  })
  t.strictSame([body.seeds, revision.data.length], [[], 1])
  t.match(plan(empty(), services, { flags: { send: ['/a'], emptyData: ['/b'] } }).body.refusals, [
    /^--send \/a/,
    /^--empty-data \/b/,
  ])
})
