import t from 'tap'
import { revisionOf } from '../../../../test/lib/apps/revisions.ts'
import { maintenanceTroubles } from '../../troubles/maintenance.ts'
import { headForDeploy, headForUndeploy } from '../rollout/begin.ts'
import { statusOf } from '../status/status.ts'
import { headForMaintenance, marksOf, withMaintenance } from './maintenance.ts'
import { NO_PROXY } from './records.ts'
import { wantsOf } from './wants.ts'

const machines = new Map(['a', 'b'].map(id => [id, { id, name: `core-${id}`, metadata: {} }]))
const view = { machines, units: new Map(), states: new Map() }
const revision = revisionOf({ web: {} }, { choices: { routes: { 'http://shop.test': 'web:80' } } })
const appOf = head => ({ name: 'shop', index: 1, head, revisions: new Map([[1, revision]]) })
const running = appOf({ ...headForDeploy(undefined, revision, view), phase: 'running', good: 1 })

/** The proxies of core-a and core-b report these marks. One of an earlier release has none. */
function proxiesWith(...marks) {
  const reportOf = maintenance => ({ ...NO_PROXY, isInstalled: true, ...(maintenance && { maintenance }) })
  return { reports: new Map(['a', 'b'].map((id, at) => [id, reportOf(marks[at])])), orders: new Map() }
}

const switched = (app, order, now = 1000, proxies = proxiesWith({}, {})) =>
  appOf(headForMaintenance(app, order, { view, proxies, now }))
const closed = switched(running, { isOn: true, page: 'soon' })
const marks = marksOf(withMaintenance(wantsOf([closed]), new Map([['shop', closed]])))

t.test('a proxy of an earlier release refuses on, and not off', async t => {
  const older = proxiesWith({}, undefined)
  t.throws(() => switched(running, { isOn: true }, 0, older), /the proxy on core-b would go on serving shop/)
  t.strictSame(switched(closed, { isOn: false }, 0, older).head, running.head)
})

t.test('the status names the proxies that do not follow, and never has the page', async t => {
  const statusWith = (app, ...reported) => statusOf(app, view, undefined, proxiesWith(...reported))
  t.equal(statusWith(closed, marks, marks).laggingProxies, undefined)
  t.notMatch(JSON.stringify(statusWith(closed, marks, marks)), 'soon')
  t.strictSame(statusWith(running, marks, undefined).laggingProxies, ['core-a'])
  t.strictSame(statusWith(switched(closed, { isOn: true }), marks, marks).laggingProxies, [
    'core-a',
    'core-b',
  ])
  t.match(maintenanceTroubles(statusWith(closed, marks, undefined), 1000), [
    { what: 'shop: the proxy on core-b has not begun the maintenance' },
  ])
})

t.test('it is a warning an hour after its start, whatever page it has got since', async t => {
  const status = statusOf(switched(closed, { isOn: true, page: 'later' }, 2_000_000), view)
  t.strictSame(maintenanceTroubles(status, 3_600_999), [])
  t.match(maintenanceTroubles(status, 3_601_000), [
    { level: 'warn', command: 'fleetctl maintenance shop off' },
  ])
})

t.test('a deploy keeps it, unless the app was undeployed, also by an earlier release', async t => {
  t.strictSame(headForDeploy(closed, revision, view).maintenance, closed.head.maintenance)
  t.equal(headForUndeploy(closed, false, view).maintenance, undefined)
  const removed = appOf({ ...closed.head, phase: 'removed' })
  t.equal(statusOf(removed, view).maintenance, undefined)
  t.equal(headForDeploy(removed, revision, view).maintenance, undefined)
})
