import t from 'tap'
import { bind, revisionOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { planMove, planRestore, uncovered } from './plan.ts'

const METADATA = { amd64: {}, arm64: { 'orlop.arch': 'arm64' } }
const DATA = ['volume shop_db']
const POINT = { number: 1, generation: 0, at: 0 }

/** The plans that take an app from the machine `old`, which is of its architecture, to the machine `new`. */
function plans(arch, newArch, record?) {
  const revision = revisionOf({ db: { volumes: [volume('db', '/data')] } }, { machines: [METADATA[arch]] })
  const machine = (id, kind) => [id, { id, name: id, ip: id, metadata: METADATA[kind] }]
  const machines = new Map([machine('old', arch), machine('new', newArch)])
  const head = {
    ...{ phase: 'running', target: 1, good: 1, before: 0, last: 1, touched: [], jobsDone: [], dataPaths: [] },
    home: { id: 'old', name: 'old' },
    made: DATA,
  }
  const app = { name: 'shop', index: 1, revisions: new Map([[1, revision]]), head }
  const view = { units: new Map(), states: new Map(), machines }
  const scene = { app, apps: [app], view, home: { id: 'new', name: 'new' }, generation: 0, now: 0, record }
  const manifest = { app: 'shop', head, revision, data: DATA, disks: {} }
  return {
    move: planMove(scene),
    restore: planRestore(scene, POINT, manifest, false),
    recover: planRestore({ ...scene, app: undefined, apps: [] }, POINT, manifest, false),
  }
}

for (const [arch, other] of [
  ['amd64', 'arm64'],
  ['arm64', 'amd64'],
]) {
  t.test(`the data of an ${arch} app goes only to an ${arch} machine`, async t => {
    for (const [verb, { refusals, head }] of Object.entries(plans(arch, arch)))
      t.strictSame([refusals, head?.newHome.name], [[], 'new'], verb)
    for (const [verb, { refusals, head }] of Object.entries(plans(arch, other))) {
      t.strictSame(refusals, [`new is ${other}, and shop is ${arch}. Choose another machine`], verb)
      t.equal(head, undefined, 'nothing is to be written')
    }
  })
}

t.test('a move counts a folder below /etc that the revision does not list, and names a device', async t => {
  const listed = revisionOf({ db: { volumes: [bind('/etc/ntfy', '/etc/ntfy')], devices: ['/dev/ttyUSB0'] } })
  const revision = { ...listed, data: [], services: [{ ...listed.services[0], data: [] }] }
  const machines = new Map(['old', 'new'].map(id => [id, { id, name: id, ip: id, metadata: {} }]))
  const home = { id: 'old', name: 'old' }
  const head = { phase: 'running', target: 1, good: 1, last: 1, dataPaths: [], made: [], home }
  const app = { name: 'shop', index: 1, revisions: new Map([[1, revision]]), head }
  const view = { units: new Map(), states: new Map(), machines }
  const { notes, refusals } = planMove({
    app,
    apps: [app],
    view,
    home: { id: 'new', name: 'new' },
    generation: 0,
  })
  t.strictSame([notes, refusals], [['db needs /dev/ttyUSB0, and does not work unless new has it'], []])
  t.strictSame(uncovered(revision), [])
})

t.test('a plan says how long the services stop', async t => {
  const stops = record =>
    ['move', 'restore'].map(verb => plans('amd64', 'amd64', record)[verb].lines[1].split('which takes ')[1])
  t.strictSame(stops({ tookMs: 3_000, bytes: 1e9 }), ['less than a minute.', 'less than a minute.'])
  t.strictSame(stops({ tookMs: 240_000, bytes: 1e11 }), ['about 8 minutes.', 'about 4 minutes.'])
  t.strictSame(stops({ tookMs: 0, bytes: 1e11 }), ['up to 34 minutes.', 'up to 17 minutes.'])
})

t.test(
  'a restore of a backup from before a guard keeps the guard, and names the port that passes by it',
  async t => {
    const services = { db: { volumes: [volume('db', '/data')], ports: [{ published: '81', target: 81 }] } }
    const old = revisionOf(services, { choices: { routes: { 'http://a.orlop.org': 'db:80' } } })
    const top = { 'x-routes': [{ from: 'a.orlop.org', to: 'db:80', users: ['ann:secret'] }] }
    const running = revisionOf(services, { running: old, top, choices: { trustedProxies: ['192.0.2.1'] } })
    const home = { id: 'old', name: 'old' }
    const head = { phase: 'running', target: 2, good: 2, last: 2, dataPaths: [], made: DATA, home }
    const app = { name: 'shop', index: 1, revisions: new Map([[2, running]]), head }
    const view = {
      units: new Map(),
      states: new Map(),
      machines: new Map([['old', { ...home, metadata: {} }]]),
    }
    const manifest = { app: 'shop', head, revision: old, data: DATA, disks: {} }
    const scene = { app, apps: [app], view, home, generation: 0, now: 0 }
    const { revision, notes } = planRestore(scene, POINT, manifest, false)
    t.strictSame([revision.number, revision.routes, revision.ruledRoutes], [3, [], running.ruledRoutes])
    t.strictSame(revision.choices.trustedProxies, ['192.0.2.1'])
    t.strictSame(notes, [
      'port 81 -> db:81 passes by the guard of a.orlop.org',
      'the allow, users and trusted proxies of today stay',
    ])
  },
)
