import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { makeKey } from '../../../test/lib/deb/mirror.ts'
import { fakeNode, nodeTarball, startNodeMirror } from '../../../test/lib/node-mirror.ts'
import { pinnedNode } from '../../bundle/host/pinned.ts'
import { Cache } from '../../cache/host/cache.ts'
import type { LockedNode } from '../../deb/lock.ts'
import { lineOf } from '../versions.ts'
import { fetchBounded } from './mirror.ts'
import { refreshNode } from './refresh.ts'
import { unpackNode } from './tarball.ts'

const PINNED = pinnedNode().version
const LINE = Number(lineOf(PINNED))
/** `FIRST` and `SECOND` sort the other way round as texts. */
const [FIRST, SECOND, THIRD] = [`${LINE}.99.1`, `${LINE}.100.0`, `${LINE}.101.0`]
const SUMS = `/v${FIRST}/SHASUMS256.txt.asc`
const TARBALL = `/v${FIRST}/node-v${FIRST}-linux-x64.tar.gz`
const AGAIN = 'try again later, or name another mirror with ORLOP_NODE_MIRROR'
const UPGRADE = 'upgrade Orlop, which brings a newer Node and its release keys'
const ADD_KEY =
  'if github.com/nodejs/release-keys has it, save it as image/keys/node/NAME.asc in your folder (for a cluster, then run `orlop cluster apply`), or upgrade Orlop'

async function start(t: Test) {
  const root = t.testdir()
  const mock = await startNodeMirror(t, root)
  const context = { cache: await Cache.open(join(root, 'cache')), progress: silent }
  const refresh = (locked?: LockedNode, signal?: AbortSignal) =>
    refreshNode(root, locked, { ...context, signal })
  /** Checks that nothing has changed, and returns the cause without the mirror's address. */
  const trouble = async (): Promise<string | undefined> => {
    const { trouble, node, from, to } = await refresh()
    t.strictSame({ node, from, to }, { node: undefined, from: PINNED, to: PINNED })
    t.strictSame(await readdir(join(root, 'cache/partial')), [])
    return trouble?.replace(`Node stays at ${PINNED}: `, '').replace(mock.mirror.url, '')
  }
  return { ...mock, root, context, refresh, trouble }
}

t.test('the newest security release of the line is taken, once', async t => {
  const { publish, refresh, mirror, context } = await start(t)
  t.strictSame(await refresh(), { node: undefined, from: PINNED, to: PINNED, releases: [] })
  const node = await publish(SECOND, { date: '2027-03-02' })
  await publish(FIRST, { date: '2027-01-12' })
  await publish(THIRD, { isSecurity: false, date: '2999-01-01' })
  await publish(`${LINE + 2}.200.0`)
  await publish(`${LINE}.0.1`)
  const releases = [
    { version: FIRST, date: '2027-01-12' },
    { version: SECOND, date: '2027-03-02' },
  ]
  t.strictSame(await refresh(), { node, from: PINNED, to: SECOND, releases })
  t.strictSame(await context.cache.keys('node'), [node.sha256])
  mirror.requests.length = 0
  t.strictSame(await refresh(node), { node, from: SECOND, to: SECOND, releases: [] })
  t.strictSame(mirror.requests, ['/index.json'])
})

t.test(
  'an unmarked release by a new releaser waits for the key, and keeps no security release out',
  async t => {
    const { publish, root, context, mirror } = await start(t)
    const [folder, releaser] = [join(root, 'cluster'), await makeKey()]
    const fix = await publish(FIRST)
    const unmarked = await publish(SECOND, { isSecurity: false, date: '2020-01-01', secret: releaser.secret })
    const refresh = async (locked?: LockedNode) => {
      const { node, trouble } = await refreshNode(root, locked, { ...context, folder })
      return [node, trouble]
    }
    const id = releaser.key.getKeyID().toHex().toUpperCase()
    const trouble = `Node stays at ${FIRST}: ${mirror.url}/v${SECOND}/SHASUMS256.txt.asc: is signed by the key ${id}, which is not in image/keys/node; ${ADD_KEY}`
    t.strictSame(await refresh(), [fix, trouble])
    await mkdir(join(folder, 'image/keys/node'), { recursive: true })
    await writeFile(join(folder, 'image/keys/mirror.asc'), releaser.armored)
    t.strictSame(await refresh(fix), [fix, trouble], "a key for Debian's mirror does not count")
    await writeFile(join(folder, 'image/keys/node/new.asc'), releaser.armored)
    t.strictSame(await refresh(fix), [unmarked, undefined])
    const next = await publish(THIRD)
    t.strictSame(await refresh(unmarked), [next, undefined], "Orlop's keys still count")
  },
)

t.test('it never goes down, and a failure keeps the locked release', async t => {
  const { publish, refresh, mirror } = await start(t)
  await publish(FIRST)
  const node = { version: SECOND, sha256: '0'.repeat(64) }
  t.strictSame(await refresh(node), {
    node,
    from: SECOND,
    to: SECOND,
    releases: [],
    trouble: `Node stays at ${SECOND}: ${mirror.url}/index.json: is stale: it does not list Node ${SECOND}, which is in use; ${AGAIN}`,
  })
  await publish(SECOND)
  await publish(THIRD, { binary: fakeNode(FIRST) })
  const { trouble, ...rest } = await refresh(node)
  t.strictSame(rest, { node, from: SECOND, to: SECOND, releases: [{ version: THIRD, date: '2027-01-12' }] })
  t.equal(trouble, `Node stays at ${SECOND}: Node ${THIRD} reports the version 'v${FIRST}'; ${UPGRADE}`)
})

t.test('an entry that is not above the pinned Node, or of another line, does not count', async t => {
  const { refresh } = await start(t)
  for (const version of [`${LINE}.0.0`, `${LINE + 2}.0.0`, `${LINE - 2}.999.0`]) {
    const node = { version, sha256: '0'.repeat(64) }
    t.strictSame(await refresh(node), { node, from: PINNED, to: PINNED, releases: [] })
  }
})

t.test('off asks nobody, and an invalid setting is named', async t => {
  const { publish, trouble, mirror } = await start(t)
  await publish(FIRST)
  process.env.ORLOP_NODE_MIRROR = 'off'
  t.equal(await trouble(), undefined)
  process.env.ORLOP_NODE_MIRROR = 'no'
  t.match(await trouble(), /^ORLOP_NODE_MIRROR is 'no'; it must be off or a URL/)
  t.strictSame(mirror.requests, [])
})

t.test('an index that is missing, invalid or too large is named', async t => {
  const { trouble, mirror } = await start(t)
  for (const text of ['<html>', '{}', '[]', '[null, 1, {"version":"v26.99.1/../x","security":true}]']) {
    mirror.files.set('/index.json', Buffer.from(text))
    t.equal(await trouble(), `/index.json: is not an index of Node's releases; ${AGAIN}`)
  }
  mirror.files.set('/index.json', Buffer.alloc(8e6 + 1))
  t.equal(await trouble(), `/index.json: is larger than 8000000 bytes; ${AGAIN}`)
  mirror.files.clear()
  t.equal(await trouble(), `/index.json: not found; ${AGAIN}`)
  mirror.trick = (_request, response) => Boolean(response.writeHead(503).end())
  t.equal(
    await trouble(),
    `cannot fetch /index.json: the server answers 503 Service Unavailable (tried 3 times); ${AGAIN}`,
  )
})

t.test('sums that are changed, unsigned, foreign or replayed are refused before any download', async t => {
  const { publish, trouble, mirror } = await start(t)
  const stranger = await makeKey()
  await publish(FIRST, { secret: stranger.secret })
  const id = stranger.key.getKeyID().toHex().toUpperCase()
  t.equal(await trouble(), `${SUMS}: is signed by the key ${id}, which is not in image/keys/node; ${ADD_KEY}`)
  const { sha256 } = await publish(FIRST)
  const signed = mirror.files.get(SUMS)!.toString()
  const forged = `${'0'.repeat(64)}  node-v${FIRST}-linux-x64.tar.gz\n`
  for (const text of [signed.replace(sha256, '0'.repeat(64)), forged, '']) {
    mirror.files.set(SUMS, Buffer.from(text))
    t.match(await trouble(), /^\S+asc: invalid signature: /)
  }
  await publish(`${LINE}.0.1`)
  const other = mirror.files.get(`/v${LINE}.0.1/SHASUMS256.txt.asc`)!
  for (const text of [other, `${forged}${other}${forged}`]) {
    mirror.files.set(SUMS, Buffer.from(text))
    t.equal(await trouble(), `${SUMS}: does not list node-v${FIRST}-linux-x64.tar.gz; ${AGAIN}`)
  }
  mirror.files.delete(SUMS)
  t.equal(await trouble(), `${SUMS}: not found; ${AGAIN}`)
  t.equal(mirror.requests.includes(TARBALL), false)
})

t.test('a tarball with another hash is not kept, and a broken transfer is tried again', async t => {
  const { publish, trouble, refresh, mirror, context } = await start(t)
  const node = await publish(FIRST)
  mirror.files.set(TARBALL, Buffer.from('other'))
  t.match(await trouble(), new RegExp(`^${TARBALL}: its SHA-256 is \\w{64}, not ${node.sha256}; try again`))
  t.strictSame(await context.cache.keys('node'), [])
  await publish(FIRST)
  mirror.trick = (request, response, bytes) => {
    if (request.url !== TARBALL) return false
    mirror.trick = undefined
    response.writeHead(200, { 'content-length': bytes!.length })
    response.write(bytes!.subarray(0, 50), () => response.destroy())
    return true
  }
  t.strictSame((await refresh()).node, node)
})

t.test('a signed release that is of no use is not taken', async t => {
  const { publish, trouble } = await start(t)
  const whole = await nodeTarball(FIRST, Buffer.alloc(1e6))
  const invalid = `the tarball of Node ${FIRST} is invalid`
  const script = (text: string) => ({ binary: Buffer.from(`#!/bin/sh\n${text}\n`) })
  for (const [release, cause] of [
    [{ tarball: Buffer.from('no archive') }, `${invalid}: incorrect header check`],
    [{ tarball: whole.subarray(0, whole.length / 2) }, `${invalid}: unexpected end of file`],
    [{ tarball: gzipSync('') }, `the tarball of Node ${FIRST} lacks node-v${FIRST}-linux-x64/bin/node`],
    [script('echo "$0: no libatomic" >&2; exit 127'), `Node ${FIRST} does not start: no libatomic`],
    [script('exit 3'), `Node ${FIRST} does not start: status 3`],
    [script('printf "a\\nb"'), `Node ${FIRST} reports the version 'a b'`],
    [script(`echo v${FIRST}`), `Node ${FIRST} cannot be packed: this Node has no ICU data in a known format`],
  ] as const) {
    await publish(FIRST, release)
    t.equal(await trouble(), `${cause}; ${UPGRADE}`)
  }
})

t.test('an abort is thrown, and a server that trickles is given up', async t => {
  const { refresh, mirror } = await start(t)
  const controller = new AbortController()
  mirror.trick = (_request, response) => {
    response.write('[', () => controller.abort(new Error('stopped')))
    return true
  }
  await t.rejects(refresh(undefined, controller.signal), { message: 'stopped' })
  await t.rejects(
    fetchBounded(mirror.url, { bytesMax: 10, msMax: 100 }, undefined, body => Array.fromAsync(body)),
    { message: `${mirror.url}: took more than 0.1 s` },
  )
})

t.test("a lost or damaged tarball is fetched again by the lock's hash", async t => {
  const { publish, mirror, context, root } = await start(t)
  const node = await publish(FIRST)
  const [target, kept] = [join(root, 'node'), context.cache.path('node', node.sha256)]
  const unpack = () => unpackNode(node, target, context)
  await unpack()
  await unpack()
  t.strictSame(mirror.requests, [TARBALL])
  await writeFile(kept, await nodeTarball(FIRST, Buffer.from('other')))
  await unpack()
  t.strictSame(await readFile(target), fakeNode(FIRST))
  await rm(kept)
  process.env.ORLOP_NODE_MIRROR = 'off'
  await t.rejects(unpack(), {
    message: `the lock's Node ${FIRST} is not in the cache, and ORLOP_NODE_MIRROR is off`,
  })
})
