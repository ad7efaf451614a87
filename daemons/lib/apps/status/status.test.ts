import t from 'tap'
import { afterJob, revisionOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { namesOf } from '../rollout/view.ts'
import { shownLines, UNHEALTHY } from './lines.ts'
import { statusOf } from './status.ts'

const WEB = 'shop.web.r1@2.service'
const revision = revisionOf({
  agent: { deploy: { mode: 'global' } },
  db: { volumes: [volume('db', '/data')], environment: { PASSWORD: 'marked' } },
  job: {},
  web: { scale: 2, depends_on: afterJob('job') },
})

/** The app runs. Its home is core-1, and all else is on core-2. */
function scene() {
  const machines = new Map(
    ['1', '2'].map(id => [id, { id, name: `core-${id}`, ip: `10.0.0.${id}`, metadata: {} }]),
  )
  const view = { units: new Map(), states: new Map(), machines }
  for (const service of revision.services.filter(({ kind }) => kind !== 'job'))
    for (const name of namesOf('shop', service)) {
      const places = service.kind === 'global' ? ['1', '2'] : [service.isAtHome ? '1' : '2']
      const placed = places.length === 1 && { machineID: places[0] }
      view.units.set(name, { name, options: parseUnit(service.unit), desiredState: 'launched', ...placed })
      view.states.set(
        name,
        places.map(machineID => ({ name, machineID, systemdActiveState: 'active' })),
      )
    }
  const head = {
    ...{ phase: 'running', target: 1, good: 1, before: 0, last: 1, touched: [], jobsDone: [], dataPaths: [] },
    ...{ home: { id: '1', name: 'core-1' }, made: ['volume shop_db'] },
  }
  const app = { name: 'shop', index: 1, head, revisions: new Map([[1, revision]]) }
  const status = () => statusOf(app, view, (unit, id) => `the line of ${unit} on ${id}`)
  const rows = () =>
    status().services.map(({ name, ready, wanted, why }) => `${name} ${ready}/${wanted} ${why}`.trim())
  const report = (name, systemdActiveState, systemdSubState, more) =>
    Object.assign(view.states.get(name).at(-1), { systemdActiveState, systemdSubState, ...more })
  return { view, head, status, rows, report }
}

t.test('an app that is well', async t => {
  const { status, rows } = scene()
  t.strictSame(rows(), ['agent 2/2', 'db 1/1', 'job 1/1', 'web 2/2'])
  t.strictSame(status().services[1].instances, [
    {
      unit: 'shop.db.r1@1.service',
      index: 1,
      since: 1,
      state: 'passed',
      machine: { id: '1', name: 'core-1', ip: '10.0.0.1' },
    },
  ])
  t.notMatch(JSON.stringify(status()), 'marked')
})

t.test('a home that is away', async t => {
  const { view, status, rows } = scene()
  const { tag } = status()
  t.equal(scene().status().tag, tag)
  view.machines.delete('1')
  t.strictSame(rows(), ['agent 1/1', 'db 0/1 waits for core-1, which has its data', 'job 1/1', 'web 2/2'])
  t.equal(status().home.isUp, false)
  t.not(status().tag, tag)
})

t.test('each trouble has its reason', async t => {
  const line = `the line of ${WEB} on 2`
  const cases = [
    [({ report }) => report(WEB, 'activating', 'auto-restart'), `restarts on core-2: ${line}`],
    [({ report }) => report(WEB, 'activating', 'start-pre'), `starts on core-2: ${line}`],
    [({ report }) => report(WEB, 'failed', 'failed'), `failed on core-2: ${line}`],
    [({ report }) => report(WEB, 'inactive', 'dead', { reason: 'bad file' }), 'failed on core-2: bad file'],
    [({ view }) => view.states.delete(WEB), 'waits for fleet on core-2'],
    [
      ({ view }) => Object.assign(view.units.get(WEB), { machineID: undefined, reason: 'no room' }),
      'no room',
    ],
    [
      ({ view }) => (view.units.get(WEB).desiredState = 'loaded'),
      `was stopped; fleetctl start shop web starts it`,
    ],
    [({ view }) => view.units.delete(WEB), 'waits for its turn'],
  ]
  for (const [spoil, why] of cases) {
    const one = scene()
    spoil(one)
    t.equal(one.rows()[3], `web 1/2 ${why}`)
  }
  const { report, rows } = scene()
  report('shop.agent.r1@1.service', 'failed', 'failed')
  t.match(rows()[0], /^agent 1\/2 failed on core-2/)
})

t.test("a cause has its code, and none of the container's words", async t => {
  const unhealthy = new Map([['2', new Map([[WEB, { unhealthy: 'bad page' }]])]])
  for (const [spoil, kind, text] of [
    [({ report }) => report(WEB, 'failed', 'failed'), 'other', 'failed on core-2'],
    [({ view }) => Object.assign(view, { containers: unhealthy }), 'check', 'unhealthy on core-2'],
    [
      ({ view }) => Object.assign(view.units.get(WEB), { machineID: '', reason: 'no room' }),
      'unplaced',
      'no room',
    ],
    [({ view }) => view.machines.delete('1'), 'home', 'waits for core-1, which has its data'],
  ]) {
    const one = scene()
    spoil(one)
    t.strictSame(
      one.status().services.flatMap(({ cause }) => cause ?? []),
      [{ kind, text }],
    )
  }
})

t.test('a roll-out', async t => {
  const { head, rows, report } = scene()
  Object.assign(head, { phase: 'rolling', touched: ['job', 'web'] })
  report(WEB, 'activating', 'start-post')
  t.strictSame(rows().slice(2), ['job 0/1 waits for its turn', 'web 1/2 starts on core-2'])
  head.jobsDone = ['job']
  t.equal(rows()[2], 'job 1/1')
})

t.test("a failing check's repeated lines do not push out the container's own", async t => {
  const checks = ['no answer', 'no answer', 'refused'].map(output => `${UNHEALTHY}: ${output}`)
  t.strictSame(
    shownLines(['cannot reach db', ...checks, 'retrying'], {
      app: 'shop',
      service: 'web',
      since: 1,
      index: 1,
    }),
    ['cannot reach db', checks[2], 'retrying'],
  )
})

t.test('last lines lose secrets, echoes and control characters', async t => {
  const Env = [
    'USER=postgres',
    'DB_PASS=a$&b',
    'URL=pg://me:hunter2@db/x',
    'PEM=first line of a key\nsecond line of a key',
  ]
  const shown = lines =>
    shownLines(lines, { app: 'shop', service: 'web', since: 1, index: 2 }, { container: { Env } })
  t.strictSame(
    shown(['postgres a$&b a$&b', 'at pg://me:hunter2@db/x', 'bad hunter2', 'second line of a key']),
    ['postgres $DB_PASS $DB_PASS', 'at $URL', 'bad $URL', '$PEM'],
  )
  t.strictSame(shown(['\x1b[2Jx', '', 'shop.web.r1.2', 'Error: No such container: shop.web.r1.2']), [' [2Jx'])
  t.strictSame(shown([`${'x'.repeat(498)}hunter2`]), [`${'x'.repeat(498)}$U…`])
})
