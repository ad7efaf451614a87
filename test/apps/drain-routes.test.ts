// The routes of drains and restarts, over a real socket and with locksmith's own client.

import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { DrainWatch } from '#lib/apps/drain/plan.ts'
import { APPD_SOCKET } from '#lib/apps/shapes.ts'
import { UserError } from '#lib/errors.ts'
import { call } from '../../daemons/apps/api/host/call.ts'
import { drainRoutes } from '../../daemons/apps/api/host/drain.ts'
import { ApiServer } from '../../daemons/apps/api/host/server.ts'
import { LocalApps } from '../../daemons/locksmith/host/apps.ts'
import { DB, revision, Scene } from '../lib/apps/scene.ts'

async function serve(t) {
  const root = await mkdtemp(join(tmpdir(), 'drain-'))
  const socketPath = root + APPD_SOCKET
  await mkdir(dirname(socketPath), { recursive: true })
  const [scene, acts, failing] = [new Scene(), [], new Set()]
  scene.deploy(revision(1, { db: DB, web: {} }))
  scene.setMachine('n')
  const checked = (name, result) => {
    if (failing.delete(name)) throw new UserError(`${name} fails`)
    if (name !== 'look') acts.push(name)
    return result
  }
  const routes = drainRoutes({
    store: { apps: () => (failing.delete('listing') ? undefined : new Map([['shop', scene.app]])) },
    fleet: { look: async () => checked('look', scene.view) },
    ingress: { state: async () => ({ isInstalled: true, state: 'serves' }) },
    restart: {
      work: () => checked('work', ['the job shop.migrate']),
      drain: async () => checked('drain', ['shop.api', 'shop.web']),
      leave: async () => checked('leave'),
      stay: () => checked('stay'),
    },
  })
  const server = new ApiServer(routes, () => {})
  await server.listen({ path: socketPath })
  t.teardown(() => server.close(0).then(() => rm(root, { recursive: true })))
  const wait = progress => call({ name: 'm', socketPath }, '/v1/machines/m/drain', {}, progress)
  return { scene, acts, failing, routes, wait, apps: new LocalApps(root) }
}

t.test("locksmith gets each of appd's answers, and no failure passes for one", async t => {
  const { acts, failing, apps } = await serve(t)
  for (const name of ['work', 'drain', 'leave', 'stay']) {
    failing.add(name)
    await t.rejects(apps[name](), { message: `appd: ${name} fails` })
  }
  for (const name of ['work', 'drain', 'serving']) {
    failing.add('look')
    await t.rejects(apps[name](), { message: 'appd: look fails' })
  }
  t.strictSame(acts, [])
  t.strictSame(await apps.work(), ['the job shop.migrate'])
  t.equal(await apps.drain(), 'shop.api, shop.web')
  await apps.leave()
  await apps.stay()
  t.strictSame(acts, ['work', 'drain', 'leave', 'stay'])
  // An appd that has not listed the apps yet must not say that there are none.
  failing.add('listing')
  t.strictSame(await apps.serving(), {
    services: { 'shop.db': { ready: 1, wanted: 1 }, 'shop.web': { ready: 1, wanted: 1 } },
    proxy: { isInstalled: true, state: 'serves' },
  })
})

t.test('only this machine can ask for its restart', async t => {
  const { routes } = await serve(t)
  t.strictSame(
    routes.filter(({ isLocal }) => !isLocal).map(({ method, path }) => `${method} ${path}`),
    ['GET /v1/machines/*/drain', 'POST /v1/machines/*/drain', 'GET /v1/serving'],
  )
})

t.test('the wait for a drain ends when the instances serve elsewhere, and not by a failure', async t => {
  const { scene, failing, wait } = await serve(t)
  scene.setMachine('m', { 'orlop.drained': 'yes' })
  await t.rejects(
    wait(() => failing.add('look')),
    { message: 'look fails' },
  )
  scene.place = () => 'n'
  scene.fate = name => (name.includes('@1') ? 'starting' : 'passed')
  failing.add('listing')
  let isElsewhere = false
  const looks = []
  const { instances } = await wait(line => {
    looks.push(line)
    scene.settle()
    // The instance starts on its new machine for longer than one look.
    setTimeout(() => {
      scene.report('shop.web.r1@1.service', 'passed')
      isElsewhere = true
    }, 700)
  })
  t.strictSame([looks, isElsewhere], [['shop.web'], true])
  t.strictSame(
    instances.map(({ service, stays }) => `${service}: ${stays}`),
    ['db: its data is here'],
  )
})

t.test('a drain has no deadline, but one that somebody has ended is not reported as done', async t => {
  const { scene, wait } = await serve(t)
  const now = performance.now.bind(performance)
  t.teardown(() => delete performance.now)
  const stages = [
    // The mark shows only a moment after it was set.
    () => {
      scene.setMachine('m', { 'orlop.drained': 'yes' })
      performance.now = () => now() + 3_600_000
    },
    () => scene.setMachine('m'),
  ]
  const looks = t.capture(DrainWatch.prototype, 'pending', () => {
    queueMicrotask(() => stages.shift()?.())
    return ['shop.web']
  })
  await t.rejects(wait(), { message: 'm is not drained any more' })
  t.equal(looks().length, 3)
})
