import { crc32 } from 'node:zlib'
import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { ALL, put, range, watch } from '../../../test/lib/etcd/mvcc/requests.ts'
import { FOLDER, Listener, Rig } from '../../../test/lib/etcd/mvcc/rig.ts'
import { filesOf } from './manifest.ts'

const ONE_LINE =
  /^[^\n]* is corrupt: [^\n]*; remove this member from the cluster, [^\n]* or restore a backup$/

/** `stored` returns a store of two segments, of which the first has a hint. */
function stored() {
  const rig = new Rig().open()
  for (let at = 0; at < 7; at++) rig.apply(put(`k${at}`, `${at}`.repeat(300)))
  const manifest = rig.snapshot()
  rig.settle()
  const [first, last] = filesOf(manifest).map(({ name }) => `${FOLDER}/${name}`) as [string, string]
  return { rig, disk: rig.disk, manifest, first, last, hint: first.replace('.seg', '.hint') }
}

function flipped(bytes: Uint8Array, at: number): Uint8Array {
  return Uint8Array.from(bytes, (byte, place) => (place === at ? byte ^ (1 << (at % 8)) : byte))
}

/** `unrefused` returns the offsets at which a flipped bit does not lead to the expected error. */
function unrefused(
  bytes: Uint8Array,
  step: number,
  expected: RegExp,
  use: (bytes: Uint8Array) => void,
): number[] {
  const offsets: number[] = []
  for (let at = 0; at < bytes.length; at += step) {
    try {
      use(flipped(bytes, at))
      offsets.push(at)
    } catch (error) {
      if (!expected.test((error as Error).message)) throw error
    }
  }
  return offsets
}

t.test('any flipped bit of a manifest or an unhinted segment stops the start with one line', async t => {
  const { disk, manifest, last } = stored()
  t.strictSame(
    unrefused(manifest, 1, ONE_LINE, bytes => new Rig(disk.clone()).open(bytes)),
    [],
  )
  const open = (bytes: Uint8Array): void => {
    disk.put(last, bytes)
    new Rig(disk.clone()).open(manifest)
  }
  const files = disk.paths()
  t.strictSame(unrefused(disk.get(last)!, 1, ONE_LINE, open), [])
  t.throws(() => new Rig(disk).open(manifest), { code: 'ECORRUPT' })
  t.strictSame(disk.paths(), files, 'a refused start removes nothing')
})

t.test('a segment that is short, missing or another one, and a manifest of a later release', async t => {
  const { disk, manifest, first, last } = stored()
  const later = Buffer.from(manifest)
  later[4] = 2
  later.writeUInt32LE(crc32(later.subarray(4)))
  t.throws(() => new Rig(disk).open(later), { code: 'EVERSION', message: /has format 2/ })
  disk.put(last, disk.get(first)!)
  t.throws(() => new Rig(disk).open(manifest), /has other records than the snapshot says/)
  disk.put(first, disk.get(first)!.subarray(0, 1000))
  t.throws(() => new Rig(disk).open(manifest), /seg is corrupt: it ends before byte 2088; /)
  disk.remove(first, () => undefined)
  t.throws(() => new Rig(disk).open(manifest), /seg is missing; /)
})

t.test('a damaged hint is reported and recreated', async t => {
  const { rig, disk, manifest, hint } = stored()
  const whole = disk.get(hint)!
  for (const bytes of [flipped(whole, 3), flipped(whole, 60), whole.subarray(0, 9)]) {
    disk.put(hint, bytes)
    const again = new Rig(disk.clone()).open(manifest)
    again.settle()
    t.strictSame(again.notes, [`${hint} is damaged or incomplete: reading its segment instead`])
    t.strictSame([again.hash(), again.disk.get(hint)], [rig.hash(), whole])
  }
})

t.test('a damaged value is never served, applied, copied or exported', async t => {
  const { disk, manifest, first } = stored()
  disk.put(first, flipped(disk.get(first)!, 100))
  const uses: Record<string, (rig: Rig) => void> = {
    key: rig =>
      t.equal(
        rig.result(done => rig.store.range(range('k0'), done)),
        ERRORS.stopped,
      ),
    range: rig =>
      t.equal(
        rig.result(done => rig.store.range(range('k', ALL), done)),
        ERRORS.stopped,
      ),
    apply: rig => t.throws(() => rig.apply(put('k0', '', { ignoreValue: true })), ONE_LINE),
    export: rig => t.throws(() => rig.exported(), /fails its checksum/),
    watch: rig => new Listener(rig.store).stream.create(watch('k0', { startRevision: 1 })),
    rewrite: rig => {
      rig.apply(put('k1'))
      rig.apply({ type: 'compact', revision: rig.store.revision })
      rig.store.defragment(() => t.fail('it ends'))
    },
  }
  for (const [name, use] of Object.entries(uses)) {
    const rig = new Rig(disk.clone()).open(manifest)
    use(rig)
    rig.settle()
    t.strictSame(
      rig.failures.map(({ code, message }) => [code, ONE_LINE.test(message)]),
      [['ECORRUPT', true]],
      name,
    )
  }
})

t.test('an error of the disk ends the store, and a failed sync is never taken for a full disk', async t => {
  const { rig, disk } = stored()
  rig.apply(put('a'))
  disk.fault = call => (call.startsWith('sync') ? { code: 'ENOSPC', message: 'late' } : undefined)
  t.throws(() => rig.snapshot(), { code: 'EIO', message: /^cannot sync .*seg: late$/ })
  disk.fault = call => (call.startsWith('write') ? { code: 'EIO', message: 'broken' } : undefined)
  rig.apply(put('a', 'v'.repeat(1000)))
  rig.settle(10_000)
  t.strictSame(rig.failures, [{ code: 'EIO', message: 'broken' }])
})

t.test('a bad import is refused, leaves no file, and does no harm', async t => {
  const bytes = stored().rig.exported()
  const rig = new Rig().open()
  t.strictSame(
    unrefused(bytes, 7, /^[^\n]* is corrupt: [^\n;]*$/, each => rig.receive(each)),
    [],
  )
  for (const length of [0, 3, 20, 1000, bytes.length - 1])
    t.throws(
      () => rig.receive(bytes.subarray(0, length)),
      /the copy of the v3 store is corrupt: it is cut off/,
    )
  t.throws(() => rig.receive(Buffer.concat([bytes, Buffer.of(0)])), /bytes follow its end/)
  rig.disk.capacity = 1000
  t.throws(() => rig.receive(bytes), { code: 'ENOSPC' })
  rig.disk.capacity = Number.POSITIVE_INFINITY
  rig.receive(bytes, 1).release()
  for (let steps = 0; steps < 6; steps++) {
    rig.settle()
    const sink = rig.store.receive()
    sink.write(bytes, () => t.fail('an aborted write is answered'))
    for (let left = steps; left > 0; left--) rig.step()
    sink.abort()
  }
  rig.settle()
  t.strictSame([rig.files(), rig.failures, rig.store.isPristine], [[], [], true])
})
