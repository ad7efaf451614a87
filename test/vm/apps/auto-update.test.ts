// Automatic updates with the machine's own Docker, systemd, proxy and backups, from a private registry on the host.

import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import t from 'tap'
import { busyboxFiles, digestOf, imageOf, MANIFEST_TYPE } from '../../../build/vm/registry/image.ts'
import { keptSingle } from '../lib/kept.ts'
import { Lab } from './lab.ts'
import { REGISTRY } from './registry.ts'

const MACHINE = 'core-01'
const INDEX_TYPE = 'application/vnd.oci.image.index.v1+json'
const DROP_IN = '/run/systemd/system/locksmithd.service.d/50-window.conf'
const labels = {
  'io.containers.autoupdate': 'registry',
  'com.centurylinklabs.watchtower.cooldown-delay': '0',
}
const SERVE = 'echo $$VERSION > /tmp/index.html; [ $$VERSION != broken ] && exec httpd -f -p 8000 -h /tmp'
const healthcheck = {
  test: ['CMD', 'wget', '-qO-', '127.0.0.1:8000'],
  interval: '3s',
  timeout: '20s',
  start_period: '2m',
}
const service = name => ({
  image: `${REGISTRY}/${name}:1`,
  command: ['sh', '-c', SERVE],
  init: true,
  labels,
  healthcheck,
})

/** `Registry` serves each tag as a list of two architectures, to `ann` alone. */
class Registry {
  /** `METHOD PATH` of each request with the login. */
  readonly requests = []
  isLimiting = false
  readonly #blobs = new Map()
  readonly #tags = new Map()

  async publish(files, name, Env, armVersion = '1') {
    const manifests = []
    for (const [architecture, more] of [
      ['amd64', []],
      ['arm64', [`ARM=${armVersion}`]],
    ]) {
      const { blobs, manifest: digest } = await imageOf(
        files,
        { Env: ['PATH=/bin', ...Env, ...more] },
        'busybox-static',
        0,
        architecture,
      )
      for (const [key, bytes] of blobs) this.#blobs.set(key, bytes)
      manifests.push({
        mediaType: MANIFEST_TYPE,
        digest,
        size: blobs.get(digest).length,
        platform: { os: 'linux', architecture },
      })
    }
    const index = Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType: INDEX_TYPE, manifests }))
    this.#blobs.set(digestOf(index), index)
    this.#tags.set(`${name}:1`, digestOf(index))
  }

  answer({ method, url, headers }, response, password) {
    const fail = (status, code, more = {}) =>
      response
        .writeHead(status, { 'Content-Type': 'application/json', ...more })
        .end(JSON.stringify({ errors: [{ code, message: code.toLowerCase() }] }))
    if (headers.authorization !== `Basic ${btoa(`ann:${password}`)}`)
      return fail(401, 'UNAUTHORIZED', { 'WWW-Authenticate': 'Basic realm="shop"' })
    const [, name, kind, reference] = /^\/v2\/(\w+)\/(manifests|blobs)\/(.+)/.exec(url) ?? []
    if (name === undefined) return response.end('{}')
    this.requests.push(`${method} ${name}/${kind}`)
    if (this.isLimiting) return fail(429, 'TOOMANYREQUESTS')
    const digest = this.#tags.get(`${name}:${reference}`) ?? reference
    const bytes = this.#blobs.get(digest)
    if (bytes === undefined) return fail(404, 'MANIFEST_UNKNOWN')
    const type = kind === 'manifests' ? JSON.parse(bytes).mediaType : 'application/octet-stream'
    response
      .writeHead(200, {
        'Content-Type': type,
        'Content-Length': bytes.length,
        'Docker-Content-Digest': digest,
      })
      .end(bytes)
  }
}

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  const { orlop, laboratory } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  const files = busyboxFiles(await readFile(laboratory.tools.path('usr/bin/busybox')), [
    'sh',
    'httpd',
    'wget',
  ])
  const registry = new Registry()
  const publish = (...rest) => registry.publish(files, ...rest)
  const server = createServer((request, response) => registry.answer(request, response, lab.password))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  orlop.open(
    'ssh',
    MACHINE,
    '--',
    '-N',
    '-o',
    'ControlPath=none',
    '-R',
    `${REGISTRY}:127.0.0.1:${server.address().port}`,
  )
  const test = (name, run) => t.test(name, { timeout: 0 }, run)
  const script = text => lab.script(MACHINE, text)
  // A cloud-config sets the window in this way.
  const setWindow = start =>
    script(`mkdir -p $(dirname ${DROP_IN})
      printf '[Service]\\nEnvironment=REBOOT_WINDOW_START=%s REBOOT_WINDOW_LENGTH=3h\\n' $(date -d '${start}' +%H:%M) > ${DROP_IN}
      systemctl daemon-reload`)
  const askNow = async () => t.notMatch(await script('etcdctl rm /_orlop/images'), /Error/)
  const until = (what, holds) =>
    lab.until('shop', what, app => app.phase === 'running' && holds(app, ...app.images))
  const containers = () => script("docker ps --format '{{.Names}}' | sort")

  await publish('web', ['VERSION=1'])
  await publish('db', ['VERSION=17.1', 'PG_MAJOR=17'])
  await orlop.shown('extension', 'install', 'ingress', 'backup')
  await setWindow('6 hours')
  await lab.untilListed([MACHINE])
  await orlop.until('the registry', async () => (await script(`curl -si ${REGISTRY}/v2/`)).includes(' 401 '))
  lab.password = 'marked-7c1e?>~'
  await lab.said('login', REGISTRY, '-u', 'ann', '--password-stdin')
  const services = { web: service('web'), db: { ...service('db'), volumes: ['db:/data'] } }
  await lab.write({ 'shop/compose.yaml': JSON.stringify({ services, volumes: { db: {} } }) })

  await test('a request gives the digest that the pull gave, and fetches no layer', async t => {
    t.match(
      await lab.shown('deploy', '--yes', '--route', 'http://shop.test=web:8000', 'shop/compose.yaml'),
      /^0 .*installs newer images of db, web by itself, in the reboot window\n/s,
    )
    await until('the first answers', (_, db, web) => db.checkedAt && web.checkedAt)
    t.match(
      await lab.shown('apps', 'shop'),
      /db:1 \(db\): .*up to date at .*\n.*web:1 \(web\): .*up to date at /,
    )
    registry.requests.length = 0
    await publish('web', ['VERSION=2'])
    await askNow()
    await until('the window', (_, _db, web) => web.newer?.why === 'the reboot window')
    t.strictSame(registry.requests, [
      'HEAD db/manifests',
      'GET db/manifests',
      'HEAD web/manifests',
      'GET web/manifests',
    ])
  })

  await test('a moved tag arrives in the window, without a lost request', async t => {
    const visit = "curl -sS -m 60 -H 'Host: shop.test' 127.0.0.1 2>&1"
    const visits = script(`until [ -e /tmp/enough ]; do ${visit}; sleep 0.3; done`)
    await setWindow('1 hour ago')
    const { history } = await until('the update', ({ good }) => good === 2).finally(() =>
      script('touch /tmp/enough'),
    )
    const answers = (await visits).trim().split('\n')
    t.comment(`${answers.length} requests, with the answers ${[...new Set(answers)]}`)
    t.strictSame([[...new Set(answers)], answers.at(-1), history.at(-1).by], [['1', '2'], '2', 'auto-update'])
  })

  await test('another architecture restarts nothing, and a major version is held', async t => {
    await publish('web', ['VERSION=2'], '2')
    await publish('db', ['VERSION=18.0', 'PG_MAJOR=18'])
    await askNow()
    await until(
      'both verdicts',
      (_, db, web) => db.newer?.state === 'reported' && web.checkedAt && !web.newer,
    )
    t.match(
      await lab.shown('apps', 'shop'),
      /^0 shop: revision 2, .*held, because it is another major version: PG_MAJOR is 18, and was 17\n/s,
    )
    t.equal(await containers(), 'shop.db.r1.1\nshop.web.r2.1\n')
  })

  await test('a broken image rolls back once, and its backup is named', async t => {
    await publish('db', ['VERSION=broken', 'PG_MAJOR=17'])
    await askNow()
    const { failure } = await until('the rollback', ({ failure }) => failure)
    t.match(failure, { revision: 3, service: 'db', undo: /^fleetctl restore shop \d+$/ })
    await askNow()
    const { revisions } = await until('the next answer', (_, db) =>
      db.newer?.why?.includes('not tried again'),
    )
    t.strictSame([revisions, await containers()], [[1, 2, 3], 'shop.db.r1.1\nshop.web.r2.1\n'])
  })

  await test("Docker's words for a 429 pause the registry, and those for a missing login name the way out", async t => {
    registry.isLimiting = true
    await askNow()
    const { images } = await until('the 429', (_, db) => db.failure)
    t.match(await script('etcdctl get /_orlop/images'), '"limitedAt"', images[0].failure.why)
    t.equal(images[1].failure, undefined, 'the next image is not asked for')
    registry.isLimiting = false
    await lab.said('logout', REGISTRY)
    await askNow()
    await until('the refusal', (_, _db, web) => web.failure)
    t.match(await lab.shown('apps', 'shop'), new RegExp(`check the tag and [^;,]+ login ${REGISTRY}`))
    t.notMatch(lab.printed, lab.password)
  })
})
