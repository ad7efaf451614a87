// A patch of format 2 only ever saves bytes: whatever goes wrong with it, the machine ends with the same system.
import { hash } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { setFailpoints } from '#lib/failpoint.ts'
import { describePatch } from '../../build/release/diff.ts'
import { describePatch2, patchesOfInitrd, patchesOfRoot } from '../../build/release/diff2.ts'
import { serveFolder } from '../../build/release/host/serve.ts'
import { Machine } from '../../update-engine/agent/host/machine.ts'
import { TestMachine } from '../lib/update/machine.ts'
import { chunked, Mirror } from '../lib/update/mirror.ts'
import { textOf } from '../lib/update/packed.ts'
import { FIXED, patchOf, streamsOf, UNFIXED } from '../lib/update/patch2.ts'

const bytesOf = async files => (await files).map(({ bytes }) => bytes)
const [ROOT, FORMAT_1] = await bytesOf(patchesOfRoot(chunked(UNFIXED.root), '', chunked(FIXED.root)))
const [INITRD] = await bytesOf(patchesOfInitrd(UNFIXED.initrd, FIXED.initrd))

/**
 * Updates a machine, and returns the kinds of files that it asked for and the reasons why it went on without a patch.
 * `sign` changes the patches before they are signed, and `serve` afterwards.
 */
async function update(t, options = {}) {
  const { sign = bytes => bytes, serve = bytes => bytes, running = UNFIXED, conf = '' } = options
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  const machine = await TestMachine.make(running.root, { slotBytes: 1 << 20, trusted: mirror.rootDocument() })
  t.teardown(() => Promise.all([machine.remove(), rm(mirror.folder, { recursive: true })]))
  await machine.write('esp/a/initrd', running.initrd)
  const files = [
    [describePatch2('root', machine.firstRootHash, sign(ROOT)), sign(ROOT)],
    [describePatch2('initrd', hash('sha256', running.initrd), sign(INITRD)), sign(INITRD)],
    ...(options.hasFormat1 ? [[describePatch(machine.firstRootHash, FORMAT_1), FORMAT_1]] : []),
  ]
  const patches = files.map(([entry]) => entry)
  await mirror.channel([await mirror.release({ version: '1.1.0', ...FIXED }, { patches })])
  for (const [{ name }, bytes] of files)
    if (serve(bytes)) await mirror.write(`release/amd64/1.1.0/${name}`, serve(bytes))
  const asked = new Set()
  const intercept = ({ decodedPath }) => {
    const name = /(root\.img|initrd|[^/]+\.patch)$/.exec(decodedPath)?.[0]
    if (name) asked.add(name.replace(/\.\w{16}/, ''))
    return false
  }
  const server = await serveFolder(mirror.folder, { intercept })
  t.teardown(() => server.close())
  await machine.write('etc/coreos/update.conf', `MIRROR=${server.url}\n${conf}`)
  const engine = await machine.engine()
  options.begun?.(engine)
  await engine.check({ isOnDemand: true })
  const version = await machine.boot()
  if (version === '1.1.0') t.ok(FIXED.initrd.equals(await readFile(join(machine.folder, 'esp/b/initrd'))))
  t.notMatch((await readdir(join(machine.folder, 'var/lib/update_engine'))).join(), 'scratch')
  const reasons = machine.lines.flatMap(line => /^going on without .+?: (.*)/.exec(line)?.[1] ?? [])
  return { version, asked: [...asked].sort().join(' '), reasons: reasons.join('\n'), ...engine.status }
}

const PATCHES = /^initrd.2.patch root.2.patch$/
const BOTH = /^initrd initrd.2.patch root.2.patch root.img$/
const fellBack = (reason, asked = BOTH) => ({
  version: '1.1.0',
  asked,
  reasons: new RegExp(reason === '' ? '^$' : `^.*${reason}.*\n.*${reason}.*$`),
})

function atFailpoint(t, action) {
  setFailpoints(name => name === 'update.patching' && action())
  t.teardown(() => setFailpoints(undefined))
}

t.test('a machine fetches the patches of root and initrd, and nothing of the files', async t => {
  const toFetch = ROOT.length + INITRD.length + 'kernel'.length
  const expected = { version: '1.1.0', asked: PATCHES, reasons: /^$/, toFetch }
  t.match(await update(t, { hasFormat1: true }), expected)
  t.match(await update(t, { conf: `DOWNLOAD_MAX=${toFetch}\n` }), expected)
  t.match(await update(t, { conf: 'DOWNLOAD_MAX=20\n' }), {
    version: '1.0.0',
    asked: /^$/,
    reason: /DOWNLOAD_MAX/,
  })
})

t.test('it fetches chunks and pieces when the patch', async t => {
  t.match(await update(t, { serve: () => undefined }), fellBack('is missing'), 'is missing')
  t.match(
    await update(t, { serve: bytes => bytes.subarray(0, -1) }),
    fellBack('is truncated'),
    'is truncated',
  )
  t.match(await update(t, { serve: bytes => bytes.toReversed() }), fellBack('it is damaged'), 'is damaged')
  t.match(
    await update(t, { sign: bytes => bytes.subarray(0, -1) }),
    fellBack('the patch is truncated'),
    'is invalid',
  )
})

t.test('it fetches them when the patch is for other bytes', async t => {
  const moved = bytes => Buffer.concat([Buffer.alloc(4096), bytes])
  const running = { root: moved(UNFIXED.root), initrd: moved(UNFIXED.initrd) }
  t.match(await update(t, { running }), fellBack('a frame does not unpack'), 'so that it stops')
  const sign = bytes => patchOf(streamsOf(bytes).map((stream, at) => (at === 4 ? stream.fill(7) : stream)))
  t.match(await update(t, { sign }), fellBack(''), 'so that it gives wrong bytes')
})

t.test('a frame that its zstd packs otherwise costs only that frame', async t => {
  const sign = bytes => {
    const streams = streamsOf(bytes)
    // In the table of new parts, a frame's packer stands before its unpacked length.
    const length = textOf(0).length + 'a fix'.length
    const at = streams[1].indexOf(Buffer.from([128 + (length % 128), 128 + ((length >> 7) % 128)])) - 1
    streams[1][at] = 1 + 32
    return patchOf(streams)
  }
  const [some, all] = [await update(t, { sign }), await update(t, { serve: () => undefined })]
  t.match(some, fellBack(''))
  t.ok(some.toFetch < all.toFetch / 2, `${some.toFetch} of ${all.toFetch} bytes`)
})

t.test('it leaves the room on STATE to others', async t => {
  let free = 128 << 20
  t.capture(Machine.prototype, 'freeBytes', async () => free)
  t.match(await update(t), fellBack('bytes of STATE', /^initrd root.img$/), 'and fetches no patch')
  t.match(await update(t, { hasFormat1: true }), { asked: /^initrd root.patch$/ }, 'except one of format 1')
  free += 200_000
  t.match(
    await update(t),
    { version: '1.1.0', asked: /root.2.patch root.img$/, reasons: /bytes of STATE/ },
    'or no room for the old parts',
  )
})

t.test('it fetches chunks when the disk fills up at any write', async t => {
  let [writes, fullAt] = [0, 0]
  atFailpoint(t, () => {
    if (++writes >= fullAt && fullAt > 0) throw Object.assign(new Error('full'), { code: 'ENOSPC' })
  })
  await update(t)
  for (const at of [1, 3, Math.floor(writes / 2), writes]) {
    ;[writes, fullAt] = [0, at]
    t.match(await update(t), { version: '1.1.0', asked: /^initrd /, reasons: /no space left/ }, `write ${at}`)
  }
})

t.test('a bug in the patching does not keep the mended version away', async t => {
  atFailpoint(t, () => {
    throw new TypeError('a bug')
  })
  t.match(await update(t), fellBack('TypeError'))
})

t.test('an agent that is stopped stops patching', async t => {
  const begun = engine => atFailpoint(t, () => engine.stop())
  t.match(await update(t, { begun }), { version: '1.0.0', asked: /^root.2.patch$/, reasons: /^$/ })
})
