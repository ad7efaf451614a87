// The formats for clouds, read back by other programs than those that wrote them.

import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { open, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import t from 'tap'
import { unxz } from '../../build/deb/host/compression.ts'
import { gceFrame } from '../../build/formats/headers.ts'
import { convert, detectFormat, imageFile, toRaw } from '../../build/formats/host/formats.ts'
import { readExactly } from '../../build/fs/host/sparse.ts'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { openLaboratory } from '../vm/lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const MIB = 1 << 20
const GIB = 1 << 30
const DISK = Buffer.concat([Buffer.alloc(8), randomBytes(MIB - 8), Buffer.alloc(17 * MIB), randomBytes(MIB)])
const { tools } = await openLaboratory()

/** Converts the disk under two names, and checks that the bytes are the same. */
async function converted(t, format) {
  const folder = t.testdir()
  const names = ['a', 'b'].map(name => [`${name}.raw`, imageFile(name, format)])
  for (const [raw, out] of names) {
    await writeFile(join(folder, raw), DISK)
    await convert(join(folder, raw), format, join(folder, out), { tools })
  }
  t.strictSame((await readdir(folder)).sort(), names.flat().sort(), 'nothing else is left')
  const [path, other] = names.map(([, out]) => join(folder, out))
  const bytes = await readFile(path)
  t.ok(bytes.equals(await readFile(other)), 'reproducible')
  return { folder, path, bytes }
}

t.test('vhd is fixed, and has the exact size', async t => {
  const { folder, path, bytes } = await converted(t, 'vhd')
  const footer = bytes.subarray(DISK.length)
  t.strictSame(
    { size: footer.readBigUInt64BE(48), type: footer.readUInt32BE(60), time: footer.readUInt32BE(24) },
    { size: BigInt(DISK.length), type: 2, time: 0 },
  )
  t.equal(await detectFormat(path), 'vhd')
  await toRaw(path, 'vhd', join(folder, 'back'), tools)
  t.ok(DISK.equals(await readFile(join(folder, 'back'))), 'qemu-img accepts the checksum')
})

t.test('qcow2 needs no feature that an old importer lacks, such as zstd', async t => {
  const { folder, path, bytes } = await converted(t, 'qcow2')
  t.equal(bytes.readBigUInt64BE(72), 0n, 'the incompatible features')
  await toRaw(path, 'qcow2', join(folder, 'back'), tools)
  t.ok(DISK.equals(await readFile(join(folder, 'back'))))
})

for (const [format, unpack] of Object.entries({ 'raw.xz': unxz, 'raw.gz': gunzipSync }))
  t.test(format, async t => {
    const { path, bytes } = await converted(t, format)
    t.ok(DISK.equals(await unpack(bytes)))
    t.equal(await detectFormat(path), format)
    await t.rejects(toRaw(path, format, `${path}.back`, tools), { hint: /unpack it first/ })
  })

t.test('gce has a disk.raw of whole GiB', async t => {
  const { folder, path } = await converted(t, 'gce')
  t.match(path, /\.tar\.gz$/)
  t.equal(execFileSync('tar', ['-xzvf', path, '-C', folder], { encoding: 'utf8' }), 'disk.raw\n')
  await using disk = await open(join(folder, 'disk.raw'))
  t.equal((await disk.stat()).size, GIB)
  t.ok(DISK.equals(await readExactly(disk, 0, DISK.length)))

  const { head, tail } = gceFrame(9 * GIB + MIB)
  await using large = await open(join(folder, 'large.tar'), 'w')
  await large.write(head)
  await large.truncate(head.length + 9 * GIB + MIB + tail.length)
  t.match(execFileSync('tar', ['-tvf', 'large.tar'], { cwd: folder, encoding: 'utf8' }), ` ${10 * GIB} `)
})
