import { generateKeyPairSync } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { silent } from '#lib/progress.ts'
import type { ToolRunner } from '../../fs/runner.ts'
import type { Content } from '../../rootfs/entry.ts'
import { selfSigned } from '../../secure-boot/certificate.ts'
import { type ImagesRequest, writeImages } from './images.ts'

type Disk = ImagesRequest['disk']

const MIB = 1 << 20
const SIZES = { esp: MIB, slot: MIB, oem: MIB, state: MIB }
const TOOL_FILES = [
  'grub/i386-pc/boot.img',
  'grub/x86_64-efi/hashsum.mod',
  'grub/x86_64-efi-signed/grubx64.efi.signed',
  'shim/shimx64.efi.signed',
  'shim/mmx64.efi.signed',
]
const bytes = (text: string): Content => ({ kind: 'bytes', bytes: Buffer.from(text) })

/** The headers of a UEFI program without sections, which is enough to be signed. */
const PROGRAM = Buffer.alloc(512)
PROGRAM.writeUInt32LE(0x40, 0x3c)
PROGRAM.write('PE', 0x40)
PROGRAM.writeUInt16LE(0x20b, 0x58)
PROGRAM.writeUInt32LE(PROGRAM.length, 0x58 + 60)

/** `isWritten` builds the disk with some changes, by tools that do nothing, and tells whether it was composed. */
async function setUp(test: Test) {
  const out = test.testdir({ 'root.img': 'root' })
  let runs = 0
  const tools: ToolRunner = {
    folder: out,
    path: relative => join(out, relative),
    async run(program, args) {
      runs++
      if (program === 'grub-mkimage') await writeFile(args[args.indexOf('-o') + 1]!, PROGRAM)
      return { stdout: '', stderr: '' }
    },
  }
  for (const path of TOOL_FILES.map(name => join(out, 'usr/lib', name))) {
    await mkdir(dirname(path), { recursive: true })
    await writeFile(path, PROGRAM)
  }
  const verity = { rootHash: 'ab'.repeat(32), salt: 'cd'.repeat(32), dataBlocks: 1 }
  const root = { path: join(out, 'root.img'), size: 4, sha256: 'one', dataSize: 4, verity }
  const a = { version: '1.0.0', root, vmlinuz: bytes('kernel'), initrd: bytes('initrd') }
  const disk: Disk = { sizes: SIZES, slots: { a }, grubConfig: bytes('menu'), words: ['quiet'], time: 1 }
  const isWritten = async (changes: Partial<Disk>) => {
    runs = 0
    const request = { out, name: 'orlop', identity: 'one', formats: [], disk: { ...disk, ...changes } }
    await writeImages(request, { tools, progress: silent })
    return runs > 0
  }
  return { out, a, isWritten }
}

t.test('an image is written again when any input changes, and only then', async t => {
  const { out, a, isWritten } = await setUp(t)
  t.ok(await isWritten({}))
  t.notOk(await isWritten({}))
  await writeFile(join(out, 'orlop.raw'), 'booted in place')
  t.ok(await isWritten({}), 'the image itself')
  // Each step keeps the changes before it, so that it differs from the image on disk in one input.
  const steps: Record<string, Partial<Disk>> = {
    'kernel parameters': { words: ['quiet', 'lockdown=integrity'] },
    'grub.cfg': { grubConfig: bytes('other menu') },
    sizes: { sizes: { ...SIZES, state: 2 * MIB } },
    time: { time: 2 },
    'slot b': { slots: { a, b: a } },
  }
  const changes: Partial<Disk> = {}
  for (const [what, step] of Object.entries(steps)) t.ok(await isWritten(Object.assign(changes, step)), what)
  const root = { ...a.root, sha256: 'two' }
  const b = { ...a }
  for (const step of [{ version: '1.0.1' }, { root }, { vmlinuz: bytes('new') }, { initrd: bytes('new') }])
    t.ok(await isWritten({ ...changes, slots: { a, b: Object.assign(b, step) } }), Object.keys(step).join())
})

t.test("an image is written again when the owner's firmware variables change", async t => {
  const { isWritten } = await setUp(t)
  const { privateKey: key } = generateKeyPairSync('rsa', { modulusLength: 1024 })
  const facts = { commonName: 'db', serial: Uint8Array.of(1), notBeforeMs: 0, notAfterMs: 1000 }
  const certificate = selfSigned({ ...facts, key })
  const ownerWith = (db: string) => ({ key, certificate, variables: new Map([['db', Buffer.from(db)]]) })
  t.ok(await isWritten({ owner: ownerWith('old') }))
  t.notOk(await isWritten({ owner: ownerWith('old') }))
  t.ok(await isWritten({ owner: ownerWith('new') }))
})
