import { UserError } from '#lib/errors.ts'
import { VARIANT_NAME } from '#lib/update-conf/keys.ts'
import { type Extension, extensionIn } from '../extensions/document.ts'
import { VERITY_BLOCK, type VerityParameters } from '../slots/verity.ts'
import { FILE_NAME, Fields, SHA256 } from './fields.ts'
import { parseStrict } from './json.ts'
import { VERSION } from './version.ts'

export const RELEASE_TYPE = 'application/vnd.orlop.release+json'
/** `PRODUCT` identifies the product in its releases and to an Omaha server. */
export const PRODUCT = '0f6b6c1e-5a3d-4a55-9c0a-2f6f1f0f7a11'
/**
 * The contract between the boot loader's configuration, which an update never touches, and what an update writes for
 * it: slot.cfg, checksums and the environment block.
 */
export const BOOT_INTERFACE = 1

/** `BOOT_WORD` excludes spaces, quotes and characters that are special to GRUB. */
export const BOOT_WORD = /^(?!orlop\.)[A-Za-z0-9._,:=/@%+-]{1,256}$/
/** `SIGNATURE` allows signatures by keys of up to 8192 bits. */
const SIGNATURE = /^[A-Za-z0-9+/]{64,1600}={0,2}$/
const WORDS_MAX = 64
const ROOT_BYTES_MAX = 64 * 1024 ** 3
const BOOT_FILE_BYTES_MAX = 1024 ** 3
const INDEX_BYTES_MAX = 8 * 1024 * 1024
const EXTENSIONS_MAX = 256
const PATCHES_MAX = 64

export interface ReleaseFile {
  name: string
  size: number
  sha256: string
  /** This file lists the hashes of its pieces. Older releases have none. */
  sums?: { name: string; sha256: string }
}

/** `ReleasePatch` describes a shortcut for machines that run the root hash `from`, or whose initrd has that hash. */
export interface ReleasePatch extends Omit<ReleaseFile, 'sums'> {
  format: number
  from: string
}

/** A file system: its bytes, their hash tree, which the machine computes, and the index of its chunks. */
export interface ReleaseRoot {
  name: string
  size: number
  verity: VerityParameters
  index: { name: string; size: number; headBytes: number; headSha256: string }
}

/** Packages that are laid over this system, and the file system that has them. */
export interface ReleaseExtension {
  extension: Extension
  image: ReleaseRoot
}

/** OpenPGP signatures of the files that GRUB reads, in base64. */
export interface ReleaseSignatures {
  vmlinuz: string
  initrd: string
  /** slot.cfg names its slot, so each slot has its own signature. */
  slots: { a: string; b: string }
}

/** Every byte that an update installs follows from this document. */
export interface Release {
  type: 'release'
  product: string
  arch: string
  version: string
  /** The variant of the image. The default image has none. */
  variant?: string
  rollbackIndex: number
  created: string
  bootInterface: number
  /** Kernel parameters beside those of the slot. */
  words: string[]
  root: ReleaseRoot
  patches?: ReleasePatch[]
  boot: { vmlinuz: ReleaseFile; initrd: ReleaseFile }
  /** GRUB requires a signature beside each file on machines that boot only files signed by their owner. */
  signatures: ReleaseSignatures | undefined
  /** A machine fetches only the extensions that it has installed. */
  extensions: ReleaseExtension[]
  notes: string
}

/** `decodeRelease` parses a document whose signatures the caller has verified. @throws UserError */
export function decodeRelease(payload: Uint8Array, what: string): Release {
  const fields = new Fields(parseStrict(payload, what), what)
  fields.text('type', /^release$/, '"release"')
  const boot = fields.object('boot')
  const version = fields.text('version', VERSION, 'a version')
  return {
    type: 'release',
    product: fields.text('product', /^[0-9a-f-]{36}$/, 'the id of a product'),
    arch: fields.text('arch', /^[a-z0-9_]{1,32}$/, 'an architecture'),
    version,
    ...(fields.has('variant')
      ? { variant: fields.text('variant', VARIANT_NAME, 'the name of a variant') }
      : {}),
    rollbackIndex: fields.integer('rollbackIndex', 0),
    created: fields.time('created'),
    bootInterface: fields.integer('bootInterface', 1),
    words: fields.texts('words', WORDS_MAX, BOOT_WORD, 'a kernel parameter without blanks and quotes'),
    root: readRoot(fields.object('root'), what),
    ...(fields.has('patches') ? { patches: fields.list('patches', PATCHES_MAX, readPatch) } : {}),
    boot: { vmlinuz: readFile(boot.object('vmlinuz')), initrd: readFile(boot.object('initrd')) },
    signatures: fields.has('signatures') ? readSignatures(fields.object('signatures')) : undefined,
    extensions: fields.has('extensions') ? readExtensions(fields, version, what) : [],
    notes: fields.has('notes') ? fields.text('notes', /^.{0,65536}$/s, 'a text') : '',
  }
}

function readPatch(item: unknown, where: string): ReleasePatch {
  const fields = new Fields(item, where)
  const from = fields.text('from', SHA256, 'a hash, 64 hex digits')
  return { format: fields.integer('format', 1), from, ...readFile(fields) }
}

function readSignatures(fields: Fields): ReleaseSignatures {
  const read = (from: Fields, name: string): string => from.text(name, SIGNATURE, 'a signature in base64')
  const slots = fields.object('slots')
  return {
    vmlinuz: read(fields, 'vmlinuz'),
    initrd: read(fields, 'initrd'),
    slots: { a: read(slots, 'a'), b: read(slots, 'b') },
  }
}

/** @throws UserError also when one is for another version: machines would get it and not use it */
function readExtensions(fields: Fields, version: string, what: string): ReleaseExtension[] {
  const read = (item: unknown, where: string): ReleaseExtension => {
    const own = new Fields(item, where)
    const extension = extensionIn(own.object('extension'))
    const image = readRoot(own.object('image'), where)
    if (extension.version === version && extension.verity.rootHash === image.verity.rootHash)
      return { extension, image }
    throw new UserError(`${where}: extension ${extension.name} does not belong to version ${version}`)
  }
  const extensions = fields.list('extensions', EXTENSIONS_MAX, read)
  const names = new Set(extensions.map(({ extension }) => extension.name))
  if (names.size === extensions.length) return extensions
  throw new UserError(`${what}: an extension is named twice`)
}

function readRoot(fields: Fields, what: string): ReleaseRoot {
  const verity = fields.object('verity')
  const index = fields.object('index')
  const root: ReleaseRoot = {
    name: fields.text('name', FILE_NAME, 'the name of a file'),
    size: fields.integer('size', VERITY_BLOCK, ROOT_BYTES_MAX),
    verity: {
      rootHash: verity.text('rootHash', SHA256, 'a hash, 64 hex digits'),
      salt: verity.text('salt', SHA256, '64 hex digits'),
      dataBlocks: verity.integer('dataBlocks', 1, ROOT_BYTES_MAX / VERITY_BLOCK),
    },
    index: {
      name: index.text('name', FILE_NAME, 'the name of a file'),
      size: index.integer('size', 1, INDEX_BYTES_MAX),
      headBytes: index.integer('headBytes', 1, INDEX_BYTES_MAX),
      headSha256: index.text('headSha256', SHA256, 'a hash, 64 hex digits'),
    },
  }
  if (root.size !== root.verity.dataBlocks * VERITY_BLOCK)
    throw new UserError(`${what}: root.size does not equal ${root.verity.dataBlocks} blocks`)
  return root
}

function readFile(fields: Fields): ReleaseFile {
  const named = (file: Fields) => ({
    name: file.text('name', FILE_NAME, 'the name of a file'),
    sha256: file.text('sha256', SHA256, 'a hash, 64 hex digits'),
  })
  return {
    ...named(fields),
    size: fields.integer('size', 1, BOOT_FILE_BYTES_MAX),
    ...(fields.has('sums') ? { sums: named(fields.object('sums')) } : {}),
  }
}
