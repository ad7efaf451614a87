// An error of etcd or of the update server must never look like an empty answer, by which releases would count as unused.

import { once } from 'node:events'
import { symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { reportWith } from '../../../../test/lib/fixes.ts'
import { Builder, openPlace } from '../../../../test/lib/servers/builder.ts'
import { downloadsToKeep, worksFor } from './works.ts'

/** @param answer returns the status and the body for a path */
async function ioWith(t, answer) {
  const requests = []
  const server = createServer(async (request, response) => {
    requests.push(
      `${request.method} ${request.url} ${request.headers.authorization} ${await text(request)}`.trim(),
    )
    const [status, body] = answer(request.url)
    response.writeHead(status).end(typeof body === 'string' ? body : JSON.stringify(body))
  }).listen(0, '127.0.0.1')
  t.teardown(() => void server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${server.address().port}`
  const tokenFile = join(t.testdir({ token: 'Authorization: Bearer secret\n' }), 'token')
  return { requests, io: worksFor({ id: '', server: url, etcd: url }, { progress: silent, tokenFile }) }
}

t.test('the run asks for all machines, and sets a target as a person would', async t => {
  const rollout = { version: '1.0.1', state: 'paused' }
  const machines = [{ version: '1.0.0' }, { version: '../x' }, { version: '1.0.1' }]
  const { io, requests } = await ioWith(t, () => [200, { rollout, machines }])
  t.strictSame(await io.fleet(), { rollout, running: ['1.0.0', '1.0.1'] })
  await io.rollOut('1.0.2')
  await io.readReport()
  t.match(requests.pop(), /^GET \/v2\/keys\/\S+\?quorum=true /)
  t.strictSame(requests, [
    'GET /api/v1/groups/stable Bearer secret',
    'GET /api/v1/machines?group=stable&limit=1000 Bearer secret',
    'POST /api/v1/groups/stable/rollout Bearer secret {"action":"target","version":"1.0.2","why":"the nightly run"}',
  ])
})

for (const [name, refusal] of Object.entries({
  'an error': [401, { error: 'no token' }],
  'a page': [403, '<html>'],
}))
  t.test(`${name} is no answer`, async t => {
    let refused = ''
    const { io } = await ioWith(t, path => (path.includes(refused) ? refusal : [200, { machines: [] }]))
    for (refused of ['groups', 'machines']) await t.rejects(io.fleet(), /the update server refuses/)
    refused = ''
    await t.rejects(io.rollOut('1.0.2'), /the update server refuses/)
    await t.rejects(io.readReport(), /etcd refuses/)
    await t.rejects(io.writeReport(reportWith()), /etcd refuses/)
  })

t.test('only a key that etcd lacks is a first run', async t => {
  const { io } = await ioWith(t, () => [404, { errorCode: 100 }])
  t.equal(await io.readReport(), undefined)
})

t.test('the packages of each release stay in the cache, and all do if a release cannot be read', async t => {
  const place = await openPlace(t)
  const { releases, debian, path } = new Builder(place, Date.now())
  const hashes = new Set()
  let version = ''
  for (const source of ['sudo', 'linux']) {
    debian.upload(source, 0, false)
    version = await releases.make(debian.builder, { isQuick: true })
    await releases.offer()
    for (const { sha256 } of (await releases.contentsOf(version)).lock.packages) hashes.add(sha256)
  }
  const before = process.cwd()
  await symlink(place.keys, join(path, 'keys'))
  process.chdir(path)
  t.teardown(() => process.chdir(before))
  const order = { id: '', keys: place.keys, releases: path }
  t.strictSame([await downloadsToKeep(order, silent), hashes.size], [{ keptDownloads: hashes }, 6])
  await writeFile(join(path, 'release/amd64', version, 'contents.json'), '{')
  t.strictSame(await downloadsToKeep(order, silent), { keepsDownloads: true })
})
