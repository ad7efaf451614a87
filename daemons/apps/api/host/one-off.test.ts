import t from 'tap'
import { unitName } from '#lib/apps/names.ts'
import { oneOffRoutes } from './one-off.ts'

const UNIT = unitName({ app: 'shop', service: 'db', since: 1, index: 1 })

/** `ask` posts an order to a route of an app whose db has data. It returns whether a container was to be made. */
async function ask(path, command, { desiredState = 'launched', transfer = undefined, data = [{}] } = {}) {
  const service = { name: 'db', since: 1, count: 1, isAtHome: true, data }
  const head = { good: 1, phase: 'settled', home: { id: 'm1' }, transfer }
  const app = { name: 'shop', head, revisions: new Map([[1, { services: [service] }]]) }
  const view = {
    machines: new Map([['m1', { id: 'm1', metadata: {} }]]),
    units: new Map([[UNIT, { desiredState, machineID: 'm1' }]]),
    states: new Map(),
  }
  const routes = oneOffRoutes({
    machineId: 'm1',
    store: { read: async () => app },
    fleet: { look: async () => view },
    sites: { peer: () => ({}) },
  })
  let isMade = false
  const exchange = { json: async () => ({ service: 'db', command }), lines: async () => (isMade = true) }
  await routes.find(route => route.path === path).answer(exchange, 'shop')
  return isMade
}

t.test('a second container of a service does not start on data that the first one writes', async t => {
  const path = '/v1/apps/*/run'
  await t.rejects(ask(path, []), { status: 409, message: /a second one would write to the same data/ })
  t.equal(await ask(path, ['psql']), true, 'with a command of its own')
  t.equal(await ask(path, [], { desiredState: 'loaded' }), true, 'when the service is stopped')
  t.equal(await ask(path, [], { data: [] }), true, 'without data')
})

t.test('no container starts on data that is being replaced', async t => {
  for (const path of ['/v1/apps/*/run', '/v1/site/*/run'])
    await t.rejects(ask(path, ['psql'], { transfer: {} }), { status: 409, message: /being replaced/ }, path)
})
