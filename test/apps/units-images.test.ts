import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t, { type Test } from 'tap'
import { Docker } from '../../daemons/apps/docker/host/docker.ts'
import { Images } from '../../daemons/apps/docker/host/images.ts'
import { FakeDocker } from './lib/docker.ts'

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
  fake.registry.set('localhost:5000/db:17', { Config, RepoDigests: [`other@sha256:${'0'.repeat(64)}`] })
  const lines: string[] = []
  const gone = new AbortController()
  const left = images.facts('localhost:5000/db:17', quiet, gone.signal)
  const stays = images.facts('localhost:5000/db:17', line => lines.push(line))
  gone.abort()
  await t.rejects(left, { name: 'AbortError' })
  const { reference, ...facts } = await stays
  t.match(reference, /^localhost:5000\/db:17@sha256:(?!0{64})[0-9a-f]{64}$/)
  t.strictSame(facts, { volumes: ['/a', '/b'], hasHealthCheck: true, startPeriodMs: 2000 })
  t.equal(lines.at(-1), 'localhost:5000/db:17: 0123456789ab: Pull complete')
  await images.fetch(reference, quiet)
  t.equal(fake.pulls.length, 1, 'an image that is there needs no registry')
  fake.images.clear()
  await images.fetch(reference, quiet)
  t.equal(fake.pulls.at(-1), reference)
})

t.test('an image that the cluster cannot use is refused', async t => {
  const { fake, docker, images } = await open(t)
  fake.registry.set('arm', { Architecture: 'arm64' })
  await t.rejects(images.facts('arm', quiet), { message: 'arm is an image for linux/arm64' })
  await t.rejects(images.facts('no', quiet), { message: /^cannot pull no: manifest for no not found/ })
  for (const name of ['--help', '', 'a b', 'a/../b', 'a?b', 'a\n'])
    await t.rejects(images.facts(name, quiet), { message: /is an invalid image name$/ }, JSON.stringify(name))
  t.strictSame(fake.pulls, ['arm', 'no'])
  await t.rejects(new Images(docker, [`${fake.socketPath}.none`]).facts('x', quiet), {
    message: 'cannot pull x: cannot start docker (ENOENT)',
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
