import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t, { type Test } from 'tap'
import { Docker } from '../../daemons/apps/docker/host/docker.ts'
import { Images } from '../../daemons/apps/docker/host/images.ts'
import { ImageUnavailable, pullFailure } from '../../daemons/apps/docker/image.ts'
import { FakeDocker } from './lib/docker.ts'

const LOGIN = { username: 'ci', password: 'marked-7c1e' }
const quiet = () => {}

async function open(t: Test) {
  const root = mkdtempSync(`${tmpdir()}/images-`)
  const fake = await FakeDocker.open(root)
  t.teardown(() => fake.close().then(() => rmSync(root, { recursive: true })))
  const docker = new Docker(fake.socketPath)
  return { root, fake, docker, images: new Images(docker, fake.command) }
}

t.test('callers share one pull, and get the digest of the pulled repository', async t => {
  const { fake, images } = await open(t)
  const Config = { Volumes: { '/b': {}, '/a': {} }, Healthcheck: { Test: ['CMD', 'x'], StartPeriod: 2e9 } }
  fake.registry.set('localhost:5000/db:17', { Id: 'sha256:1', Config })
  fake.registry.set('a/mirror', { Id: 'sha256:1', Config })
  fake.store.pull('a/mirror')
  const lines: string[] = []
  const gone = new AbortController()
  const left = images.facts('localhost:5000/db:17', quiet, gone.signal)
  const stays = images.facts('localhost:5000/db:17', line => lines.push(line))
  gone.abort()
  await t.rejects(left, { name: 'AbortError' })
  const { reference, pulledAt, ...facts } = await stays
  t.match(reference, /^localhost:5000\/db:17@sha256:[0-9a-f]{64}$/)
  t.ok(pulledAt <= Date.now())
  t.strictSame(facts, {
    volumes: ['/a', '/b'],
    hasHealthCheck: true,
    startPeriodMs: 2000,
    orlopLabels: [],
    id: 'sha256:1',
    majors: {},
    bytes: 1000,
  })
  t.equal(lines.at(-1), 'localhost:5000/db:17: pulled, 1 of 1 layers')
  await images.fetch(reference, quiet)
  t.equal(fake.pulls.length, 2, 'an image that is there needs no registry')
  fake.images.clear()
  await images.fetch(reference, quiet)
  t.equal(fake.pulls.at(-1), reference.replace(':17@', '@'))
})

t.test('an image that the cluster cannot use is refused', async t => {
  const { fake, docker, images } = await open(t)
  fake.registry.set('arm', { Architecture: 'arm64' })
  await t.rejects(images.facts('arm', quiet), { message: 'arm is an image for linux/arm64' })
  await t.rejects(images.facts('no', quiet), { message: /^cannot pull no: pull access denied for no,/ })
  for (const name of ['--help', '', 'a b', 'a/../b', 'a?b', 'a\n'])
    await t.rejects(images.facts(name, quiet), { message: /is an invalid image name$/ }, JSON.stringify(name))
  t.strictSame(fake.pulls, ['arm:latest', 'no:latest', 'no'], "root's command gets the second try")
  await t.rejects(new Images(docker, [`${fake.socketPath}.none`]).facts('x', quiet), {
    message: 'cannot pull x: cannot start docker (ENOENT)',
  })
})

t.test('only a registry that lacks or denies an image makes it unavailable', async t => {
  const head = 'Head "https://r.example/v2/denied/manifests/1"'
  for (const [reason, isUnavailable] of [
    ['manifest for a:1 not found: manifest unknown: manifest unknown', true],
    ['manifest unknown', true],
    ['repository r.example/a not found: name unknown: no such repository', true],
    ['unknown: artifact team/a:1 not found', true],
    ["pull access denied for a, repository does not exist or may require 'docker login'", true],
    [`${head}: denied`, true],
    [`${head}: unauthorized: authentication required`, true],
    [`${head}: no basic auth credentials`, true],
    ['error parsing HTTP 403 response body: unexpected end of JSON input', true],
    ['toomanyrequests: You have reached your pull rate limit', false],
    ['error parsing HTTP 429 response body: denied', false],
    [`${head}: dial tcp: lookup r.example: no such host`, false],
    [`${head}: tls: failed to verify certificate`, false],
    ['received unexpected HTTP status: 503 Service Unavailable', false],
    ['no matching manifest for linux/amd64 in the manifest list entries', false],
    ['open /var/lib/docker/tmp/x: permission denied', false],
    ['error getting credentials - err: exec: "helper": executable file not found in $PATH', false],
  ] as const)
    t.equal(pullFailure('a:1', reason) instanceof ImageUnavailable, isUnavailable, reason)
})

t.test('a unit that restarts asks a failing registry ever less often', async t => {
  const { fake, docker } = await open(t)
  const [pauses, lines]: [number[], string[]] = [[], []]
  const clock = {
    now: () => pauses.reduce((sum, ms) => sum + ms, 0),
    sleep: async ms => void pauses.push(ms),
  }
  // Through the API, no try costs a process.
  const images = new Images(docker, fake.command, { clock, loginFor: async () => LOGIN })
  fake.registry.set('web:1', {})
  fake.store.trouble = 'limited'
  const start = () => images.fetch('web:1', line => lines.push(line))
  for (let tries = 0; tries < 8; tries++) await t.rejects(start(), { message: /toomanyrequests/ })
  t.strictSame(
    pauses.map(ms => ms / 1000),
    [10, 20, 40, 80, 160, 300, 300],
  )
  t.match(lines[0], /^cannot pull web:1: toomanyrequests: .*; try later; next try in 10 s$/)
  await t.rejects(images.facts('web:1', quiet), { message: /toomanyrequests/ })
  images.retryNow()
  fake.store.trouble = undefined
  await start()
  t.equal(pauses.length, 7, 'neither a plan waits, nor a unit after a new login')
})

t.test("the cluster's login comes first, and root's second", async t => {
  const { fake, docker } = await open(t)
  let login = LOGIN
  const images = new Images(docker, fake.command, { loginFor: async () => login })
  fake.registry.set('r.example/web:1', {})
  // Of three lengths, two need padding in base64.
  for (const password of ['~~~?', '~~~??', '~~~???']) {
    login = { username: 'ci', password }
    fake.store.accounts.set('r.example', login)
    t.match((await images.facts('r.example/web:1', quiet)).reference, '@sha256:')
  }
  t.strictSame(fake.commands, [])
  login = LOGIN
  await t.rejects(images.facts('r.example/web:1', quiet), {
    message: /unauthorized: incorrect username or password \(ci, \*\*\*\)$/,
    hint: 'check the name, and that ci may read it; fleetctl login r.example replaces that login',
  })
  fake.store.rootLogins.set('r.example', fake.store.accounts.get('r.example')!)
  t.match((await images.facts('r.example/web:1', quiet)).reference, '@sha256:')
  fake.before = line =>
    line === 'POST /images/create' ? [200, [{ status: 'x' }, { error: 'unexpected EOF' }]] : undefined
  await t.rejects(images.facts('r.example/web:1', quiet), {
    message: 'cannot pull r.example/web:1: unexpected EOF',
  })
})

t.test('volumes, and a Docker that is away', async t => {
  const { root, docker } = await open(t)
  t.equal(await docker.inspectVolume('shop_db'), undefined)
  await docker.createVolume({ Name: 'shop_db', Labels: { a: 'b' } })
  t.strictSame((await docker.inspectVolume('shop_db'))?.Labels, { a: 'b' })
  await docker.removeVolume('shop_db')
  await docker.removeVolume('shop_db')
  t.equal(await docker.inspectVolume('shop_db'), undefined)
  await t.rejects(docker.createVolume({ Name: '!' }), { status: 400, message: /^Docker: create !/ })
  const away = new Docker(`${root}/none.sock`)
  t.strictSame([await docker.isRunning(), await away.isRunning()], [true, false])
  await t.rejects(away.inspectVolume('shop_db'), { status: 0, message: /^Docker does not answer/ })
})
