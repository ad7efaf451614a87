import t from 'tap'
import { findEarlyFile } from '../../test/lib/early-cpio.ts'
import type { PackageContents } from '../deb/host/unpack.ts'
import { checkEspSize } from '../disk/layout.ts'
import type { TreeEntry } from '../rootfs/entry.ts'
import { file } from '../rootfs/fixtures.ts'
import { readContent } from '../rootfs/host/read-content.ts'
import { encodeMicrocode } from './microcode.ts'

const INTEL = 'kernel/x86/microcode/GenuineIntel.bin'
const AMD = 'kernel/x86/microcode/AuthenticAMD.bin'

function update(fill: number, size: number, declared = size): Buffer {
  const bytes = Buffer.alloc(size, fill)
  bytes.writeUInt32LE(1, 0)
  bytes.writeUInt32LE(declared, 32)
  return bytes
}

const encode = (...entries: TreeEntry[]): Buffer =>
  encodeMicrocode([{ package: { name: 'ucode' }, entries } as PackageContents], readContent)
const intel = (name: string, ...updates: Buffer[]) =>
  file(`usr/lib/firmware/intel-ucode/${name}`, Buffer.concat(updates))
const amd = (name: string, text: string) => file(`usr/lib/firmware/amd-ucode/${name}`, text)
const [A, B, OLD] = [update(1, 1024), update(2, 3072), update(3, 2048, 0)]

t.test('the kernel finds the microcode of both vendors, with each update once', async t => {
  const archive = encode(
    intel('06-02.initramfs', B, A),
    intel('06-01', A),
    intel('0f-01', OLD),
    amd('b.bin', 'two'),
    amd('a.bin', 'one'),
    amd('a.bin.asc', 'signature'),
  )
  const found = findEarlyFile(archive, INTEL)!
  t.ok(found.bytes.equals(Buffer.concat([A, B, OLD])))
  t.equal(found.offset % 16, 0, 'aligned for the processor')
  t.equal(findEarlyFile(archive, AMD)?.bytes.toString(), 'onetwo')
  t.equal(archive.length % 4, 0, 'the kernel finds the compressed archive behind it')
})

t.test('only the microcode decides the bytes', async t => {
  const first = encode(intel('06-01', A), amd('a.bin', 'one'))
  t.ok(first.equals(encode({ ...amd('a.bin', 'one'), mtime: 99 }, { ...intel('06-01', A), mtime: 99 })))
  const alone = encode(intel('06-01', A))
  t.ok(first.subarray(0, alone.length).equals(alone), "AMD's does not move Intel's")
  t.equal(findEarlyFile(alone, AMD), undefined)
})

t.test('a wrong package and a damaged file are refused', async t => {
  t.throws(() => encode(file('usr/bin/htop')), { message: 'the package ucode holds no microcode' })
  for (const damaged of [A.subarray(0, 512), Buffer.from('text'), update(1, 1024, 16)])
    t.throws(() => encode(intel('06-01', B, damaged)), /06-01 has an invalid microcode update at byte 3072/)
})

t.test('the ESP holds the microcode of two slots, and the rest at twice its size', async t => {
  const MIB = 2 ** 20
  t.doesNotThrow(() => checkEspSize(128 * MIB, 38 * MIB, 4 * MIB, 16 * MIB))
  t.throws(() => checkEspSize(128 * MIB, 39 * MIB, 4 * MIB, 17 * MIB), /130 MiB/)
})
