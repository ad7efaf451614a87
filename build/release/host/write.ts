import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, open, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import { writeFully } from '#lib/host/files.ts'
import type { Progress } from '#lib/progress.ts'
import type { Extension } from '../../../update-engine/extensions/document.ts'
import { ARCH } from '../../../update-engine/release/channel.ts'
import { type Chunk, CUT_RULE, Cutter } from '../../../update-engine/release/chunks.ts'
import { decodeEnvelope, encodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { encodeIndex } from '../../../update-engine/release/pages.ts'
import { RELEASE_FILE, releaseFolder } from '../../../update-engine/release/places.ts'
import {
  BOOT_INTERFACE,
  decodeRelease,
  PRODUCT,
  RELEASE_TYPE,
  type Release,
  type ReleaseExtension,
  type ReleasePatch,
  type ReleaseRoot,
} from '../../../update-engine/release/release.ts'
import { describeBootFile } from '../../../update-engine/release/sums.ts'
import { VERITY_BLOCK, type VerityParameters } from '../../../update-engine/slots/verity.ts'
import { sweep } from '../../fs/host/output.ts'
import { hashOf } from '../../rootfs/content.ts'
import type { Content } from '../../rootfs/entry.ts'
import { readContent } from '../../rootfs/host/read-content.ts'
import type { BootSignatures } from '../../secure-boot/host/slot.ts'
import { documentBytes, type Signer, signEnvelope } from '../signing.ts'
import { imageOfRelease, readPieces } from './chunks.ts'
import type { StoredRelease } from './folder.ts'
import { makeAllPatches } from './patches.ts'

export interface SlotParts {
  arch?: Arch | undefined
  version: string
  /** The default image has none. */
  variant?: string | undefined
  /** The root file system. The bytes after `dataSize` are its hash tree, which machines compute themselves. */
  root: { path: string; dataSize: number; verity: VerityParameters }
  vmlinuz: Content
  initrd: Content
  /** Kernel parameters beside those of the slot. */
  words: string[]
  /** Signatures for machines that boot files signed by their owner. */
  signatures?: BootSignatures
  /** Extensions, for the machines that use them. Each path is a file system with its hash tree. */
  extensions?: readonly { extension: Extension; path: string }[]
  /** Files that lie beside the release, and that its document does not name. */
  beside?: Readonly<Record<string, Uint8Array>>
}

export interface ReleaseFacts {
  rollbackIndex: number
  created: string
  notes: string
  /** The releases below this one, by rising version. The last ones get patches. */
  earlier?: readonly StoredRelease[]
}

/** `holdsSame` tells whether a release has the same system in it. */
export function holdsSame(release: Release, parts: SlotParts): boolean {
  const { root, vmlinuz, initrd, words, extensions = [] } = parts
  const hashes = (all: readonly { extension: Extension }[]) =>
    all.map(({ extension }) => extension.verity.rootHash).sort()
  const mine = [root.verity.rootHash, hashOf(vmlinuz), hashOf(initrd), ...words, ...hashes(extensions)]
  const { boot } = release
  const its = [
    release.root.verity.rootHash,
    boot.vmlinuz.sha256,
    boot.initrd.sha256,
    ...release.words,
    ...hashes(release.extensions),
  ]
  return JSON.stringify(mine) === JSON.stringify(its)
}

/** Makes the folder of a release; its name appears when everything is in it and on the disk. */
export async function writeRelease(
  out: string,
  parts: SlotParts,
  facts: ReleaseFacts,
  signers: readonly Signer[],
  context: { progress: Progress; signal?: AbortSignal | undefined },
): Promise<Release> {
  const folder = join(out, releaseFolder(parts.version, parts.arch))
  if (existsSync(folder))
    throw new UserError(`${folder} exists but has no ${RELEASE_FILE}`, 'delete it, and release again')
  const above = dirname(folder)
  await mkdir(above, { recursive: true })
  const prefix = `.${parts.version}.partial-`
  await sweep(above, prefix)
  const partial = join(above, `${prefix}${process.pid}`)
  try {
    await mkdir(partial)
    const release = await writeParts(partial, parts, facts, context)
    const envelope = signEnvelope({ payloadType: RELEASE_TYPE, payload: documentBytes(release) }, signers)
    const bytes = Buffer.from(encodeEnvelope(envelope))
    // The limit of machines is on the envelope, which is a third larger than the document.
    decodeEnvelope(bytes, `the document of release ${parts.version}`)
    for (const [name, content] of Object.entries(parts.beside ?? {}))
      await writeFile(join(partial, name), content)
    await writeFile(join(partial, RELEASE_FILE), bytes)
    await syncDirectory(partial)
    await rename(partial, folder)
    await syncDirectory(above)
    return release
  } finally {
    await rm(partial, { recursive: true, force: true })
  }
}

async function writeParts(
  folder: string,
  parts: SlotParts,
  facts: ReleaseFacts,
  context: { progress: Progress; signal?: AbortSignal | undefined },
): Promise<Release> {
  const { version, words } = parts
  const extensions: ReleaseExtension[] = []
  for (const { extension, path } of parts.extensions ?? []) {
    const { verity } = extension
    const image = { path, verity, dataSize: verity.dataBlocks * VERITY_BLOCK }
    extensions.push({
      extension,
      image: await writeImage(folder, `extension-${extension.name}`, image, context),
    })
  }
  const boot = async (name: 'vmlinuz' | 'initrd') => {
    const bytes = readContent(parts[name])
    const { file, sums } = describeBootFile(name, bytes)
    await writeFile(join(folder, file.name), bytes)
    await writeFile(join(folder, file.sums.name), sums)
    return file
  }
  const root = await writeImage(folder, 'root', parts.root, context)
  const patches: ReleasePatch[] = []
  const image = await imageOfRelease(folder, { root })
  const initrd = Buffer.from(readContent(parts.initrd))
  for await (const { entry, bytes } of makeAllPatches({ image, initrd }, facts.earlier ?? [], context)) {
    await writeFile(join(folder, entry.name), bytes)
    patches.push(entry)
  }
  const document = {
    type: 'release',
    product: PRODUCT,
    arch: parts.arch ?? ARCH,
    version,
    variant: parts.variant,
    rollbackIndex: facts.rollbackIndex,
    created: facts.created,
    bootInterface: BOOT_INTERFACE,
    words,
    root,
    patches: patches.length === 0 ? undefined : patches,
    boot: { vmlinuz: await boot('vmlinuz'), initrd: await boot('initrd') },
    signatures: parts.signatures && encodeSignatures(parts.signatures),
    extensions: extensions.length === 0 ? undefined : extensions,
    notes: facts.notes,
  }
  // The document is decoded as machines will decode it, so that the build rejects anything they would reject.
  return decodeRelease(documentBytes(document), `the document of release ${version}`)
}

function encodeSignatures({ vmlinuz, initrd, slots }: BootSignatures) {
  const text = (bytes: Buffer): string => bytes.toString('base64')
  return { vmlinuz: text(vmlinuz), initrd: text(initrd), slots: { a: text(slots.a), b: text(slots.b) } }
}

/** Copies the file system without its hash tree, and writes the index of its chunks. */
async function writeImage(
  folder: string,
  name: string,
  { path, dataSize, verity }: SlotParts['root'],
  { progress, signal }: { progress: Progress; signal?: AbortSignal | undefined },
): Promise<ReleaseRoot> {
  const task = progress.begin('Cutting the image into chunks', { total: dataSize, unit: 'bytes' })
  const chunks: Chunk[] = []
  const cutter = new Cutter(CUT_RULE, chunk => chunks.push(chunk))
  await using target = await open(join(folder, `${name}.img`), 'wx')
  let done = 0
  for await (const piece of readPieces(path, dataSize)) {
    signal?.throwIfAborted()
    cutter.update(piece)
    await writeFully(target, piece, done)
    done += piece.length
    task.advance(piece.length)
  }
  await target.sync()
  cutter.finish()
  const { head, file } = encodeIndex(chunks)
  await writeFile(join(folder, `${name}.idx`), file)
  task.end(`${chunks.length} chunks`)
  const headSha256 = createHash('sha256').update(head).digest('hex')
  const index = { name: `${name}.idx`, size: file.length, headBytes: head.length, headSha256 }
  return { name: `${name}.img`, size: dataSize, verity, index }
}

async function writeFile(path: string, bytes: Uint8Array): Promise<void> {
  await using file = await open(path, 'wx')
  await file.writeFile(bytes)
  await file.sync()
}
