// Which pulled images a machine removes and holds: the real classes, with a fake Docker and store.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { imagesHeldBy } from '../../daemons/apps/docker/holders.ts'
import { Docker } from '../../daemons/apps/docker/host/docker.ts'
import { Images } from '../../daemons/apps/docker/host/images.ts'
import { PulledImages } from '../../daemons/apps/docker/host/pulled.ts'
import { ImageRecords } from '../../daemons/apps/docker/host/records.ts'
import { revisionOf, volume } from '../lib/apps/revisions.ts'
import { FakeDocker } from './lib/docker.ts'

const HOUR_MS = 3_600_000
const OURS = ['web:orlop-', 'web@']
const quiet = () => {}

/** `appWith` returns an app whose only kept revision runs this image, or another. */
function appWith(last, facts, { name = 'shop', phase = 'running' } = {}) {
  const image = facts?.name ?? 'web:1'
  const revision = revisionOf(
    { web: { image } },
    { app: name, number: last, images: facts ? { web: facts } : {} },
  )
  return [name, { name, head: { phase, last, good: last }, revisions: new Map([[last, revision]]) }]
}

async function open(t, planMs = HOUR_MS) {
  const root = mkdtempSync(`${tmpdir()}/pulled-`)
  const fake = await FakeDocker.open(root)
  const docker = new Docker(fake.socketPath)
  fake.registry.set('web:1', {})
  const m = {
    fake,
    docker,
    path: `${root}/images.json`,
    log: [],
    async restart() {
      await m.records?.save()
      m.records = await ImageRecords.open({ path: m.path, log: line => m.log.push(line) })
      m.pulled = new PulledImages(docker, m.records, planMs)
      // With a login the pulls go through the API, and cost no process.
      const loginFor = async () => ({ username: 'a', password: 'b' })
      m.images = new Images(docker, fake.command, { pulled: m.pulled, loginFor })
    },
    plan: (name = 'web:1', app = 'shop') => m.images.facts(name, quiet, undefined, app),
    /** Returns the machine's names, without their hashes, after a sweep with these apps. */
    async sweep(apps, unreadable = []) {
      await m.pulled.sweep({ apps: () => apps && new Map(apps), unreadable: () => new Map(unreadable) })
      return [...fake.images.keys()].map(name => name.replace(/(sha256:)?[0-9a-f]{12,}$/, '')).sort()
    },
    /** Deploys the image, and then so much else that no revision names it. */
    async useAndDrop(facts) {
      await m.sweep([appWith(2, facts)])
      return await m.sweep([appWith(9)])
    },
  }
  t.teardown(async () => {
    await m.records.save()
    await fake.close()
    rmSync(root, { recursive: true })
  })
  await m.restart()
  return m
}

t.test('a pulled image goes only when each app has let go of it, also after a restart', async t => {
  for (const [name, goes, looksOf, unreadable] of [
    ['a revision names it', false, facts => [[appWith(2, facts)]]],
    ['another app names it', false, facts => [[appWith(9), appWith(1, facts, { name: 'blog' })]]],
    ['etcd is unreachable', false, () => [undefined]],
    ['etcd is empty', false, () => [[]]],
    ['etcd has only another app', false, () => [[appWith(9, undefined, { name: 'blog' })]]],
    ['etcd is older', false, () => [[appWith(1)]]],
    ['any app is unreadable', false, () => [[appWith(9)]], [['blog', 'damaged']]],
    ['its units are still being removed', false, facts => [[appWith(2, facts, { phase: 'removing' })]]],
    ['its revision is pruned', true, () => [[appWith(9)]]],
    ['the app is undeployed', true, facts => [[appWith(2, facts, { phase: 'removing' })], []]],
  ]) {
    const m = await open(t)
    const facts = await m.plan()
    await m.sweep([appWith(1)])
    let names = await m.sweep([appWith(2, facts)])
    for (const apps of looksOf(facts)) {
      await m.restart()
      names = await m.sweep(apps, unreadable)
    }
    t.strictSame(names, goes ? [] : OURS, name)
  }
})

t.test('a plan keeps its image until it is overtaken or too old', async t => {
  const m = await open(t)
  const facts = await m.plan()
  await m.sweep([appWith(1)])
  await m.sweep([appWith(2, facts)])
  await m.plan('web:1', 'blog')
  await m.restart()
  t.strictSame([await m.sweep([appWith(9)]), m.records.hasPlans()], [OURS, true])
  t.strictSame(await m.sweep([appWith(9), appWith(1, undefined, { name: 'blog' })]), [])
  const late = await open(t, 0)
  await late.plan()
  t.strictSame([late.records.hasPlans(), await late.sweep([])], [false, []])
})

t.test("the user's images and tags stay", async t => {
  const digest = facts => facts.reference.replace(':1@', '@')
  for (const [name, before, after, left] of [
    ['pulled before', m => m.fake.store.pull('web:1'), quiet, ['web:1', 'web@']],
    ['pulled later', quiet, m => m.fake.store.pull('web:1'), ['web:1', 'web@']],
    ['tagged later', quiet, (m, facts) => m.docker.tagImage(digest(facts), 'mine:1'), ['mine:1']],
    ['built under the same name', m => m.fake.layers.build('web:1', []), quiet, ['web:1']],
    [
      'a tag that looks like a mark',
      m => m.fake.layers.build('web:orlop-0123456789ab', []),
      quiet,
      ['web:orlop-'],
    ],
  ]) {
    const m = await open(t)
    await before(m)
    const own = m.fake.images.get('web:1')?.Id
    const facts = await m.plan()
    t.equal(m.fake.images.get('web:1')?.Id, own, `${name}: the pull leaves the tag as it was`)
    await after(m, facts)
    t.strictSame(await m.useAndDrop(facts), left, name)
  }
  const facts = await (await open(t)).plan()
  const m = await open(t)
  m.fake.store.pull(digest(facts))
  await m.images.fetch(facts.reference, quiet)
  t.strictSame(await m.useAndDrop(facts), ['web@'], 'pulled by digest')
  await m.plan()
  await m.sweep([appWith(1)])
  t.strictSame(await m.useAndDrop(facts), ['web:1', 'web@'], 'pulled by digest, and then by a plan')
})

t.test('an image that a container uses goes after the container', async t => {
  const m = await open(t, 0)
  const facts = await m.plan()
  await m.docker.createContainer('own', { Image: facts.reference })
  t.strictSame(await m.useAndDrop(facts), OURS)
  await m.docker.removeContainer('own')
  t.strictSame(await m.sweep([appWith(9)]), [])
})

t.test('of the images of an older appd, those are adopted that cannot be mistaken', async t => {
  const { pulledAt: _, ...facts } = await (await open(t)).plan()
  const inFile = { ...facts, name: facts.reference }
  for (const [name, pulled, named, left] of [
    ['pulled for a unit', facts.reference, facts, []],
    ['with a tag', 'web:1', facts, ['web:1', 'web@']],
    ['its digest stands in the file', facts.reference, inFile, ['web@']],
    ['no revision names it', facts.reference, undefined, ['web@']],
  ]) {
    const m = await open(t)
    m.fake.store.pull(pulled)
    t.strictSame(await m.useAndDrop(named), left, name)
  }
})

t.test('without its record, an image stays while etcd has no app', async t => {
  const m = await open(t)
  await m.plan()
  await m.records.save()
  writeFileSync(m.path, '{"format":1,"images":{"a":7}}')
  await m.restart()
  t.strictSame(m.log, [`${m.path} is unreadable; starting a new record of images`])
  t.strictSame([await m.sweep([]), await m.sweep([appWith(9)])], [OURS, []])
})

t.test('each machine that may get a service holds its image, and at least two do', async t => {
  const only = value => ({ deploy: { placement: { constraints: [`node.labels.disk == ${value}`] } } })
  const services = { db: { volumes: [volume('db', '/data')] }, fast: only('ssd'), web: {}, own: {} }
  const facts = reference => ({ reference, volumes: [], hasHealthCheck: true, startPeriodMs: 0 })
  const images = Object.fromEntries(['db', 'fast', 'web'].map(name => [name, facts(`${name}:1@sha256:1`)]))
  const revision = revisionOf(services, {
    images: { ...images, own: facts('localhost/shop/own:0123456789ab') },
  })
  const machines = new Map(
    ['a', 'b', 'c'].map(id => [id, { id, metadata: id === 'b' ? { disk: 'ssd' } : {} }]),
  )
  const held = head => {
    const app = {
      name: 'shop',
      head: { good: 1, home: { id: 'c' }, ...head },
      revisions: new Map([[1, revision]]),
    }
    return [...machines.keys()].map(id =>
      imagesHeldBy(id, [app], machines)
        .map(({ name }) => name)
        .join(' '),
    )
  }
  t.strictSame(held({}), ['db:1 web:1', 'fast:1 web:1', 'db:1 fast:1 web:1'])
  t.strictSame([held({ good: 0 }), held({ phase: 'removing' })].flat().join(''), '')
})
