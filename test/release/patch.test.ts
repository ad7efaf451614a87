// A patch only ever saves bytes: without it, or when it comes out wrong, the machine ends with the same system.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { describePatch, diffImages } from '../../build/release/diff.ts'
import { serveFolder } from '../../build/release/host/serve.ts'
import { decodePatch, encodePatch } from '../../update-engine/release/patch.ts'
import { TestMachine } from '../lib/update/machine.ts'
import { chunked, Mirror } from '../lib/update/mirror.ts'
import { packedImage, textOf } from '../lib/update/packed.ts'

const TEXTS = [0, 1, 2, 3].map(textOf)
const OLD = packedImage(TEXTS)
const NEW = packedImage(TEXTS.map(text => `a line more\n${text}`))
const PATCH = await diffImages(chunked(OLD), chunked(NEW))
const BOOT_BYTES = 'kernelinitrd'.length

/** Offers NEW with the patch `signed`, while the mirror holds `served`. */
async function update(t, { signed = PATCH, served = signed, entry = {}, conf = '' } = {}) {
  const mirror = new Mirror(await mkdtemp(join(tmpdir(), 'orlop-mirror-')))
  const machine = await TestMachine.make(OLD, { slotBytes: 1 << 20, trusted: mirror.rootDocument() })
  t.teardown(() => Promise.all([machine.remove(), rm(mirror.folder, { recursive: true })]))
  const patch = { ...describePatch(machine.firstRootHash, signed), ...entry }
  await mirror.channel([await mirror.release({ version: '1.1.0', root: NEW }, { patches: [patch] })])
  if (served !== null) await mirror.write(`release/amd64/1.1.0/${patch.name}`, served)
  const server = await serveFolder(mirror.folder, {})
  t.teardown(() => server.close())
  await machine.write('etc/coreos/update.conf', `MIRROR=${server.url}\n${conf}`)
  const engine = await machine.engine()
  await engine.check({ isOnDemand: true })
  const { toFetch, reason } = engine.status
  return { version: await machine.boot(), bytes: toFetch - BOOT_BYTES, reason }
}

function altered(change) {
  const patch = decodePatch(Buffer.from(PATCH), OLD.length, 'patch')
  change(patch)
  return encodePatch(patch)
}

const { bytes: chunkBytes } = await update(t, { served: null })

t.test('a machine fetches the patch and no chunk', async t => {
  t.ok(PATCH.length * 50 < chunkBytes, `${PATCH.length} bytes for ${chunkBytes}`)
  t.match(await update(t), { version: '1.1.0', bytes: PATCH.length })
  t.match(
    await update(t, { conf: 'DOWNLOAD_MAX=4096\n' }),
    { version: '1.1.0' },
    'within a limit that chunks exceed',
  )
  t.match(await update(t, { conf: 'DOWNLOAD_MAX=20\n' }), { version: '1.0.0', reason: /DOWNLOAD_MAX/ })
})

t.test('it fetches chunks', async t => {
  const whole = { version: '1.1.0', bytes: chunkBytes }
  t.match(await update(t, { served: null }), whole, 'when the mirror lacks the patch')
  t.match(await update(t, { entry: { from: '0'.repeat(64) } }), whole, 'when it runs another system')
  t.match(await update(t, { entry: { format: 99 } }), whole, 'when it does not know the format')
  const signed = altered(({ body }) => body.fill(7))
  t.match(
    await update(t, { signed }),
    { ...whole, bytes: chunkBytes + PATCH.length },
    'when the body does not unpack',
  )
})

t.test('a frame that its zstd packs otherwise costs only that frame', async t => {
  const signed = altered(({ fresh }) => {
    fresh.find(({ level }) => level > 1).level = 1
  })
  const { version, bytes } = await update(t, { signed })
  t.equal(version, '1.1.0')
  t.ok(bytes > 16_384 && bytes < chunkBytes / 2, `${bytes} bytes`)
})

t.test('a patch that is not the signed one is left aside', async t => {
  for (const served of [PATCH.subarray(0, -1), altered(({ body }) => body.reverse())])
    t.match(await update(t, { served }), { version: '1.1.0', bytes: chunkBytes })
})
