import t from 'tap'
import { projectOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { NO_CHOICES } from '../translate/choices.ts'
import { translate } from '../translate/translate.ts'
import { planRollback } from './rollback.ts'

const view = { units: new Map(), states: new Map(), machines: new Map() }
const facts = { reference: 'redis:1', volumes: [], hasHealthCheck: false, startPeriodMs: 0 }
const OPEN = { redis: { ports: [{ target: 8000, published: '8000' }] } }

/** Returns an app that has run each of these files, and runs the last. */
function appOf(name, files, more = {}) {
  const revisions = new Map()
  for (const [at, services] of files.entries()) {
    const input = { project: projectOf(services, { app: name }), choices: NO_CHOICES, dataPaths: [] }
    const running = revisions.get(at)
    revisions.set(at + 1, translate({ ...input, number: at + 1, running, images: { redis: facts } }).revision)
  }
  const last = files.length
  const numbers = { target: last, good: last, before: last - 1, last }
  const head = { phase: 'running', ...numbers, touched: [], jobsDone: [], made: [], dataPaths: [], ...more }
  return { name, index: 1, head, revisions }
}

const signsOf = ({ changes }) => changes.map(({ sign, name }) => `${sign} ${name}`)

t.test('the plan names a port that opens again', async t => {
  const app = appOf('blog', [OPEN, { redis: {} }])
  const { plan, head } = planRollback(app, {}, { view, apps: [app] })
  t.strictSame([plan.from, plan.revision, head.target, signsOf(plan)], [2, 1, 1, ['~ redis', '+ port 8000']])
})

t.test('a rollback takes no port that another app has got since', async t => {
  const app = appOf('blog', [OPEN, { redis: {} }])
  const apps = [app, appOf('shop', [OPEN])]
  t.throws(
    () => planRollback(app, {}, { view, apps }),
    /revision 1 cannot run again: .*the app shop has port 8000/,
  )
})

t.test('the plan of a roll-out in progress stays the same at each of its steps', async t => {
  const [early, late] = ['preparing', 'watching'].map(phase => {
    const app = appOf('blog', [{ redis: {} }, OPEN], { phase, good: 1, before: 0, touched: ['redis'] })
    return planRollback(app, {}, { view, apps: [app] }).plan
  })
  t.strictSame(early, late)
  t.strictSame([early.revision, signsOf(early)], [1, ['~ blog', '- port 8000']])
})

t.test('the plan names data that a service loses', async t => {
  const files = [{ redis: {} }, { redis: { volumes: [volume('db', '/data')] } }]
  const app = appOf('blog', files, { made: ['volume blog_db'] })
  const { plan } = planRollback(app, { abandon: ['blog_db'] }, { view, apps: [app] })
  t.strictSame(plan.changes.at(-1), {
    sign: '-',
    name: 'volume blog_db',
    detail: 'redis starts without it; nothing is deleted',
  })
  t.strictSame(plan.notes, ['data is not rolled back; fleetctl restore blog does that'])
})
