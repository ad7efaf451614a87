// Redeploys and deploys in turn, by appd's own functions, with a store and a registry in memory.

import { hash } from 'node:crypto'
import t from 'tap'
import { unitName } from '#lib/apps/names.ts'
import { keyOf } from '#lib/apps/revision.ts'
import { afterJob, projectOf, volume } from '../../../test/lib/apps/revisions.ts'
import { pullFailure } from '../docker/image.ts'
import { HeadChanged } from '../store/store.ts'
import { deploy, plan } from './deploy.ts'
import { readRedeploy, redeploy } from './redeploy.ts'

const HOME = { id: 'a', name: 'core-01' }
const IMAGE = 'r.example:5000/shop:main'
const SHOP = {
  db: { volumes: [volume('db', '/data')] },
  migrate: { image: IMAGE },
  web: { image: IMAGE, depends_on: afterJob('migrate'), environment: { TOKEN: 'marked-7c1e' } },
}
const CI = { isRestricted: true }

async function clusterWith(services, { arch = 'amd64', images = {} } = {}) {
  const machines = new Map([['a', { ...HOME, metadata: arch === 'amd64' ? {} : { arch } }]])
  const c = { view: { units: new Map(), states: new Map(), machines }, registry: {}, pulls: [] }
  const planning = {
    store: {
      read: async () => c.app,
      async write(name, before, head, revision) {
        if (before?.index !== c.app?.index) throw new HeadChanged(name)
        const revisions = new Map([
          ...(before?.revisions ?? []),
          [revision.number, structuredClone(revision)],
        ])
        c.app = { name, index: (before?.index ?? 0) + 1, head, revisions }
        return c.app
      },
    },
    apps: async () => (c.app ? [c.app] : []),
    look: async () => c.view,
    secure: async () => {},
    backups: { isOn: () => true, notesFor: async () => [] },
    async pull(name, wanted) {
      c.pulls.push(`${name} ${wanted}`)
      await c.duringPull?.()
      if (name.endsWith(':absent')) throw pullFailure(name, 'manifest unknown', 'robot')
      const { bytes = name, ...more } = c.registry[name.split(':').at(-1)] ?? {}
      const reference = name.includes('@') ? name : `${name}@sha256:${hash('sha256', bytes)}`
      const usual = { volumes: [], hasHealthCheck: true, startPeriodMs: 0, orlopLabels: [] }
      return { reference, ...(wanted !== 'amd64' && { arch: wanted }), ...usual, ...more }
    },
  }
  /** Ends the roll-out well. */
  c.finish = () => {
    const { head, revisions, index } = c.app
    const made = revisions.get(head.target).data.map(keyOf)
    const ended = { phase: 'running', good: head.target, before: head.good, touched: [], home: HOME, made }
    c.app = { ...c.app, index: index + 1, head: { ...head, ...ended } }
  }
  const requestOf = (file, { tags, ...more } = {}) => ({
    project: projectOf(file),
    choices: { routes: {}, scale: {}, data: [], ...(tags && { tags }) },
    pull: false,
    ...more,
  })
  c.plan = (file, more) => plan(requestOf(file, more), planning)
  c.deploy = async (file, more) => {
    const { index, images, refusals } = await c.plan(file, more)
    if (refusals.length > 0) throw new Error(refusals.join('\n'))
    await deploy({ ...requestOf(file, more), index, images }, planning)
    c.finish()
  }
  c.redeploy = (tags, more) => redeploy('shop', readRedeploy({ tags, ...more }), planning)
  c.target = () => c.app.revisions.get(c.app.head.target)
  c.versions = () => c.target().services.map(({ name, since, image }) => `${name} ${since} ${image.name}`)
  await c.deploy(services, { images })
  c.pulls.length = 0
  return c
}

const linesOf = ({ changes }) => changes.map(({ name, detail }) => `${name}: ${detail}`)
const sent = service => ({
  reference: `localhost/shop/${service}:0123456789ab`,
  volumes: [],
  hasHealthCheck: true,
  startPeriodMs: 0,
})

t.test('a tag changes the services of its image, runs their job, and makes a backup first', async t => {
  const c = await clusterWith(SHOP)
  const answer = await c.redeploy({ web: 'v2' }, CI)
  t.strictSame(c.pulls, ['r.example:5000/shop:v2 amd64'])
  t.strictSame(c.versions(), [
    'db 1 db:1',
    'migrate 2 r.example:5000/shop:v2',
    'web 2 r.example:5000/shop:v2',
  ])
  t.strictSame([answer.kind, c.app.head.touched, c.app.head.needsPoint], ['begun', ['migrate', 'web'], true])
  t.notMatch(JSON.stringify(answer.plan), 'marked')
  t.equal((await c.redeploy({ web: 'v3' })).kind, 'busy')
  c.finish()
  t.match(await c.redeploy({ web: 'v2' }), { kind: 'unchanged', revision: 2 })
  t.match(await c.redeploy({}), { kind: 'unchanged', revision: 2 })
  c.app.head.failure = { revision: 3 }
  t.match((await c.redeploy({})).notes[0], 'the failure of revision 3 is shown until')
  await c.redeploy({ web: 'v3' }, { skipsBackup: true })
  t.equal(c.app.head.needsPoint, undefined)
})

t.test('the revision is the one that deploy --tag makes, so the next deploy restarts nothing', async t => {
  const web = { ...SHOP.web, healthcheck: { test: ['CMD', 'true'], start_period: '7s' } }
  for (const tag of ['v2', `@sha256:${'0'.repeat(64)}`, `${'v'.repeat(128)}@sha256:${'0'.repeat(64)}`])
    for (const arch of ['amd64', 'arm64']) {
      const file = { ...SHOP, web }
      const [a, b] = [await clusterWith(file, { arch }), await clusterWith(file, { arch })]
      for (const c of [a, b]) c.registry.v2 = { startPeriodMs: 9_000 }
      await a.redeploy({ web: tag })
      await b.deploy(file, { tags: { web: tag } })
      t.strictSame([a.target(), a.pulls], [b.target(), b.pulls])
      a.finish()
      await a.deploy(file)
      t.strictSame(a.versions(), b.versions())
    }
})

t.test("a tag lasts until --tag SERVICE= or the file's next image, and the plan says so", async t => {
  const c = await clusterWith(SHOP)
  await c.redeploy({ web: 'v2' })
  c.finish()
  const more = { ...SHOP, worker: { image: IMAGE } }
  t.strictSame((await c.plan(more)).reminders, [
    `migrate, web, worker: r.example:5000/shop:v2 runs in place of the file's ${IMAGE}, until --tag migrate=`,
  ])
  await c.deploy(more)
  t.equal(c.versions().at(-1), 'worker 3 r.example:5000/shop:v2', 'a new service gets it too')
  const lineOf = async (file, more) => linesOf(await c.plan(file, more)).find(line => line.startsWith('web'))
  const withImage = image => ({ ...SHOP, migrate: { image }, web: { ...SHOP.web, image } })
  t.equal(await lineOf(SHOP, { tags: { web: '' } }), `web: image: ${IMAGE}; its remembered tag ends`)
  t.match(await lineOf(withImage('r.example:5000/shop:v9')), /v9; its remembered tag ends$/)
  await c.deploy(withImage('r.example:5000/shop:v2'))
  t.equal(c.versions().at(-1), 'web 2 r.example:5000/shop:v2')
  await c.deploy(SHOP)
  t.equal(c.versions().at(-1), `web 5 ${IMAGE}`, 'a file that goes back finds no old tag')
  for (const [tags, refusal] of [
    [{ web: '' }, /^--tag web=: the app has no such --tag to remove/],
    [{ wbe: '1' }, /^--tag wbe: the app has no such service. Did you mean web/],
    [{ web: '1', migrate: '2' }, /^--tag web: it shares its image with migrate/],
  ])
    t.match((await c.plan(SHOP, { tags })).refusals.join('\n'), refusal)
})

t.test('another tag of the same bytes restarts nothing, now or later', async t => {
  const c = await clusterWith(SHOP)
  c.registry.v2 = { bytes: IMAGE }
  await c.redeploy({ web: 'v2' })
  t.strictSame(c.app.head.touched, [])
  c.finish()
  await c.deploy(SHOP, { pull: true })
  t.equal(c.versions().at(-1), 'web 1 r.example:5000/shop:v2')
})

t.test('a service with image and build takes a tag, and is then neither built nor sent', async t => {
  const file = { web: { image: IMAGE, build: { context: '/x' } }, own: { build: { context: '/y' } } }
  const images = { own: sent('own') }
  const c = await clusterWith(file, { images: { ...images, web: sent('web') } })
  t.match((await c.redeploy({})).refusals[0], 'all its images were sent')
  t.match((await c.redeploy({ own: 'v2' })).refusals[0], /^own: its image is only built/)
  t.match((await c.plan(file, { tags: { own: 'v2' } })).refusals[0], /^--tag own: its image is only built/)
  t.match((await c.plan(file, { images, tags: { web: 'main' } })).images.web.reference, `${IMAGE}@`)
  const absent = await c.plan(file, { images, tags: { web: 'absent' } })
  t.strictSame([absent.wanted, absent.unsent, absent.refusals.length], [{}, {}, 1])
  await c.redeploy({ web: 'main' })
  c.finish()
  t.strictSame(Object.keys((await c.plan(file)).wanted), ['own'])
  await c.deploy(file, { images })
  t.strictSame(c.versions(), ['own 1 ', `web 2 ${IMAGE}`])
  t.strictSame((await c.redeploy({})).notes, ['own: an image that a computer has sent stays'])
  t.strictSame(Object.keys((await c.plan(file, { tags: { web: '' } })).wanted), ['own', 'web'])
})

t.test('a refused redeploy writes nothing', async t => {
  const c = await clusterWith(SHOP)
  const before = c.app
  const refusalOf = async (...request) => (await c.redeploy(...request)).refusals?.join('\n')
  c.registry = { 18: { volumes: ['/var/lib'] }, evil: { orlopLabels: ['orlop.trusted'] } }
  c.registry.old = { orlopLabels: undefined }
  t.match(await refusalOf({ db: '18' }), /^db: the VOLUMEs of db:18 are \/var\/lib, and were none/)
  t.match(await refusalOf({ constructor: '1' }), /^constructor: the app has no such service/)
  t.match(await refusalOf({ web: '1', migrate: '2' }), /^web: it shares its image with migrate[^\n]*$/)
  t.match(await refusalOf({ web: 'absent' }), /cannot pull .* that robot may read it/)
  t.match(await refusalOf({ web: 'absent' }, CI), /^(?!.*robot).*cannot pull/)
  t.match(await refusalOf({ web: 'evil' }, CI), /has the label orlop.trusted/)
  t.match(await refusalOf({ web: 'old' }, CI), /does not report labels/)
  t.match(
    (await c.redeploy({ web: 'evil' }, { stopsAfter: 'plan' })).plan.notes[0],
    'the label orlop.trusted',
  )
  c.view.machines.clear()
  t.match(await refusalOf({ db: '2' }), /^db: it lives on core-01, which is unreachable/)
  t.equal(c.app, before)

  c.app = { ...before, head: { ...before.head, phase: 'failed', good: 0, made: [] } }
  t.match(await refusalOf({ web: '2' }), /only fleetctl deploy can mend it: .*a new, empty volume shop_db/)
  c.app = undefined
  t.match(await refusalOf({}), 'the app is not deployed')
})

t.test('a restricted caller changes no app that is root, and brings no facts', async t => {
  const c = await clusterWith({ ...SHOP, agent: { privileged: true } })
  t.match((await c.redeploy({ web: 'v2' }, CI)).refusals[0], /^agent: it can act as root .* by privileged/)
  t.strictSame(c.pulls, [])
  for (const request of [
    { tags: {}, ...CI, planned: { index: 1, images: {} } },
    { tags: {}, ...CI, skipsBackup: true },
    { tags: {}, isRestricted: 'false' },
    { tags: {}, stopsAfter: 'dryrun' },
    { tags: { web: '' } },
    { tags: { web: 'x/y:1' } },
    { tags: { web: ['1'] } },
    null,
  ])
    t.throws(() => readRedeploy(request), { status: 400 })
})

t.test('a stopped service stays so unless its image changes, and then only a person starts it', async t => {
  const c = await clusterWith({ web: {}, worker: {} })
  const name = unitName({ app: 'shop', service: 'worker', since: 1, index: 1 })
  c.view.units.set(name, { name, desiredState: 'loaded', currentState: 'loaded', machineID: 'a' })
  t.match((await c.redeploy({ worker: '2' }, CI)).refusals[0], /^worker: it is stopped/)
  const asked = await c.redeploy({ worker: '2' }, { stopsAfter: 'plan' })
  t.strictSame(asked.plan.notes, ['worker is stopped, and starts with its new image'])
  t.match((await c.redeploy({ web: '2' }, CI)).plan.notes[0], 'worker stays stopped')
  t.strictSame(c.app.head.touched, ['web'])
})

t.test('the app gets the plan that was shown, or nothing', async t => {
  const c = await clusterWith(SHOP)
  const dry = await c.redeploy({ db: '1', web: 'v2' }, { stopsAfter: 'dry-run' })
  t.strictSame([linesOf(dry.plan).at(-1), c.pulls], ['db: restarts if the pull gives another image', []])
  const { plan: planned } = await c.redeploy({ web: 'v2' }, { stopsAfter: 'plan' })
  c.registry.v2 = { bytes: 'later' }
  await c.redeploy({ web: 'v2' }, { planned })
  t.equal(c.target().services[2].image.reference, planned.images['r.example:5000/shop:v2'].reference)
  c.finish()
  await t.rejects(c.redeploy({ web: 'v2' }, { planned }), { status: 409 })
})

t.test("a colleague's deploy during the pull is kept", async t => {
  const c = await clusterWith(SHOP)
  c.duringPull = async () => {
    c.duringPull = undefined
    await c.deploy({ ...SHOP, cache: {} })
  }
  await c.redeploy({ web: 'v2' })
  t.strictSame([c.versions()[0], c.versions().at(-1)], ['cache 2 cache:1', 'web 3 r.example:5000/shop:v2'])
})
