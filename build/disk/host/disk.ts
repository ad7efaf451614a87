import { createHash } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'
import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import type { Progress } from '#lib/progress.ts'
import { encodeChecksums } from '../../../update-engine/slots/checksums.ts'
import { encodeState } from '../../../update-engine/slots/grubenv.ts'
import { encodeSlotConfig } from '../../../update-engine/slots/slotcfg.ts'
import { initialState } from '../../../update-engine/slots/state.ts'
import { type Grub, makeGrub, placeBiosGrub } from '../../bootloader/host/grub.ts'
import { ownedLoader } from '../../bootloader/host/owned.ts'
import { signedLoader } from '../../bootloader/host/signed.ts'
import { makeExt4 } from '../../fs/ext4.ts'
import type { RootImage } from '../../fs/host/erofs.ts'
import { makeFat } from '../../fs/host/fat.ts'
import { writeOutput } from '../../fs/host/output.ts'
import { copySparse, writeFully } from '../../fs/host/sparse.ts'
import type { ToolRunner } from '../../fs/runner.ts'
import { hashOf, sizeOf } from '../../rootfs/content.ts'
import type { Content } from '../../rootfs/entry.ts'
import { readContent } from '../../rootfs/host/read-content.ts'
import type { Recipe } from '../../rootfs/recipe.ts'
import { signSlot } from '../../secure-boot/host/slot.ts'
import { openPgpSignature } from '../../secure-boot/openpgp.ts'
import type { Owner } from '../../secure-boot/owner.ts'
import type { Tolerate } from '../../tolerance.ts'
import { BOOT_CODE_BYTES, encodeGpt, SECTOR } from '../gpt.ts'
import { checkEspSize, checkFit, checkSlotSize, GROWTH_FACTOR, type Layout, planLayout } from '../layout.ts'
import { derivedUuid } from '../uuid.ts'

export interface SlotContent {
  version: string
  root: RootImage
  vmlinuz: Content
  initrd: Content
  /** The part of the initrd that is microcode. */
  microcodeBytes?: number
}

/** Everything that decides the bytes of a disk, beside the tools. */
export interface DiskRequest {
  /** Path of the raw image. */
  out: string
  arch?: Arch | undefined
  sizes: Recipe['sizes']
  /** An empty slot b is what is shipped; tests fill both. */
  slots: { a: SlotContent; b?: SlotContent }
  /** `image/boot/grub.cfg`. */
  grubConfig: Content
  /** Kernel parameters beside those of the slots, see kernel-config/cmdline.json. */
  words: string[]
  /** The timestamp of all files and file systems, in seconds since the epoch. */
  time: number
  /** A quick image is not for release. It only has to fit, because later systems in its slots are released ones. */
  isQuick?: boolean
  /** The system may use the room that is kept for fixes. The caller has called `checkSlotFits`. */
  mayFill?: boolean
  /** Asks the first boot to encrypt STATE. */
  encryptsState?: boolean | undefined
  /** Signs all that a machine with Secure Boot starts. By default that is what Microsoft and Debian have signed. */
  owner?: Owner | undefined
}

export interface DiskContext {
  tools: ToolRunner
  progress: Progress
  signal?: AbortSignal | undefined
}

/** MiB of journal; STATE's is for the large file system that it grows into. */
export const JOURNAL = { oem: 4, state: 32 }
/** image/initrd/encrypted.sh looks for this text in the first sector of STATE, which ext4 leaves unused. */
const ENCRYPTION_REQUEST = 'orlop-encrypt-tpm2'

/**
 * Writes the raw, sparse image of a whole disk. Same request and tools, same bytes.
 *
 * @throws UserError when a slot or the ESP is too small for what shall grow in it
 */
export async function composeDisk(request: DiskRequest, context: DiskContext): Promise<Layout> {
  const slots = [request.slots.a, ...(request.slots.b ? [request.slots.b] : [])]
  const { arch = DEFAULT_ARCH } = request
  const loader = await loaderOf(request, context.tools)
  for (const slot of request.mayFill ? [] : slots) {
    checkSlotSize(request.sizes.slot, slot.root.size, request.isQuick ? 1 : GROWTH_FACTOR)
    checkEspSize(
      request.sizes.esp,
      sizeOf(slot.vmlinuz) + sizeOf(slot.initrd),
      bytesIn(loader),
      slot.microcodeBytes,
    )
  }
  const seed = seedOf(request)
  const layout = planLayout(request.sizes, seed, arch)
  // Without a BIOS its partition stays empty, so that the others have the same numbers on all machines.
  const grub = ARCHITECTURES[arch].hasBios ? await makeGrub(context.tools) : undefined
  const task = context.progress.begin('Composing the disk')
  await writeOutput(request.out, async partial => {
    const file = await open(partial, 'w')
    try {
      await file.truncate(layout.size)
      await writeTables(file, layout, grub)
      await copySparse(request.slots.a.root.path, file, layout.parts['ROOT-A'].offset)
      context.signal?.throwIfAborted()
      if (request.slots.b) await copySparse(request.slots.b.root.path, file, layout.parts['ROOT-B'].offset)
    } finally {
      await file.close()
    }
    context.signal?.throwIfAborted()
    await makeFileSystems(partial, { request, layout, loader, seed }, context)
    if (request.encryptsState) {
      await using disk = await open(partial, 'r+')
      await writeFully(disk, Buffer.from(ENCRYPTION_REQUEST), layout.parts.STATE.offset)
    }
    context.signal?.throwIfAborted()
  })
  task.end(`${Math.round(layout.size / (1 << 20))} MiB`)
  return layout
}

/** `checkSlotFits` is `checkFit` with the boot loader that a disk would have. @throws UserError */
export async function checkSlotFits(
  disk: Pick<DiskRequest, 'arch' | 'owner' | 'sizes'>,
  { root, vmlinuz, initrd }: Omit<SlotContent, 'version'>,
  tools: ToolRunner,
  tolerate: Tolerate,
): Promise<void> {
  const loader = bytesIn(await loaderOf(disk, tools))
  checkFit(disk.sizes, { root: root.size, boot: sizeOf(vmlinuz) + sizeOf(initrd), loader }, tolerate)
}

function loaderOf(
  { owner, arch = DEFAULT_ARCH }: Pick<DiskRequest, 'arch' | 'owner'>,
  tools: ToolRunner,
): Promise<Map<string, Content>> {
  return owner ? ownedLoader(tools, owner, arch) : signedLoader(tools, arch)
}

function bytesIn(files: Map<string, Content>): number {
  return [...files.values()].reduce((sum, file) => sum + sizeOf(file), 0)
}

/** The identities on the disk follow from all that is in it, so two different images never carry the same ones. */
function seedOf(request: DiskRequest): string {
  const describe = (slot: SlotContent | undefined) =>
    slot && [slot.version, slot.root.sha256, hashOf(slot.vmlinuz), hashOf(slot.initrd)]
  const { a, b } = request.slots
  const content = [
    describe(a),
    describe(b),
    request.sizes,
    hashOf(request.grubConfig),
    request.words,
    request.time,
  ]
  return createHash('sha256').update(JSON.stringify(content)).digest('hex')
}

async function writeTables(file: FileHandle, layout: Layout, grub: Grub | undefined): Promise<void> {
  const table = encodeGpt(layout.gpt)
  await writeFully(file, table.mbrTail, BOOT_CODE_BYTES)
  await writeFully(file, table.primary, SECTOR)
  await writeFully(file, table.backup, layout.size - table.backup.length)
  if (grub === undefined) return
  const bios = layout.parts.BIOS
  const { bootCode, core } = placeBiosGrub(grub, bios.offset / SECTOR, bios.size / SECTOR)
  await writeFully(file, bootCode, 0)
  await writeFully(file, core, bios.offset)
}

async function makeFileSystems(
  image: string,
  disk: { request: DiskRequest; layout: Layout; loader: Map<string, Content>; seed: string },
  context: DiskContext,
): Promise<void> {
  const { request, layout, seed } = disk
  const { time } = request
  await makeFat(context.tools, {
    image,
    ...layout.parts.ESP,
    label: 'ESP',
    serial: derivedUuid(seed, 'esp').slice(0, 8),
    time,
    files: espFiles(request, disk.loader),
  })
  for (const label of ['OEM', 'STATE'] as const) {
    context.signal?.throwIfAborted()
    await makeExt4(context.tools, {
      image,
      ...layout.parts[label],
      label,
      uuid: derivedUuid(seed, `ext4 ${label}`),
      hashSeed: derivedUuid(seed, `hash seed ${label}`),
      time,
      journal: label === 'OEM' ? JOURNAL.oem : JOURNAL.state,
    })
  }
}

/** The ESP's files in the order in which they are written: the small ones that change or decide come first. */
function espFiles(request: DiskRequest, loader: Map<string, Content>): Map<string, Content> {
  const bytes = (data: Uint8Array | string): Content => ({ kind: 'bytes', bytes: Buffer.from(data) })
  const { a, b } = request.slots
  const files = new Map<string, Content>([
    ['grub/grubenv', bytes(encodeState(initialState({ b: b !== undefined })))],
    ['grub/grub.cfg', request.grubConfig],
    ...loader,
  ])
  for (const [slot, content] of [
    ['a', a],
    ['b', b],
  ] as const) {
    if (content === undefined) continue
    const { version, root } = content
    files.set(
      `${slot}/slot.cfg`,
      bytes(encodeSlotConfig({ slot, version, verity: root.verity, words: request.words })),
    )
    files.set(`${slot}/checksums`, bytes(encodeChecksums(readContent(content.vmlinuz))))
    files.set(`${slot}/vmlinuz`, content.vmlinuz)
    files.set(`${slot}/initrd`, content.initrd)
    if (request.owner === undefined) continue
    const { vmlinuz, initrd, slots } = signSlot({ ...content, words: request.words }, request.owner)
    for (const [name, signature] of Object.entries({ vmlinuz, initrd, 'slot.cfg': slots[slot] }))
      files.set(`${slot}/${name}.sig`, bytes(signature))
  }
  if (request.owner === undefined) return files
  files.set('grub/grub.cfg.sig', bytes(openPgpSignature(readContent(request.grubConfig), request.owner)))
  for (const [name, variable] of request.owner.variables) files.set(`keys/${name}.auth`, bytes(variable))
  return files
}
