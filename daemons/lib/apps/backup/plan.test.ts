import t from 'tap'
import { revisionOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { planMove, planRestore } from './plan.ts'

const METADATA = { amd64: {}, arm64: { 'orlop.arch': 'arm64' } }
const DATA = ['volume shop_db']
const POINT = { number: 1, generation: 0, at: 0 }

/** The plans that take an app from the machine `old`, which is of its architecture, to the machine `new`. */
function plans(arch, newArch) {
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
  const scene = { app, apps: [app], view, home: { id: 'new', name: 'new' }, generation: 0, now: 0 }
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
