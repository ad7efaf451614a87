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
