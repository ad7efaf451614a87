import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { VERSION } from '../../update-engine/release/version.ts'
import { parseStrict, type StrictObject } from './strict.ts'

/** `Recipe` defines an image: its name and version, the sizes of its partitions, how its root is compressed. */
export interface Recipe {
  /** The display name, such as `Orlop`. */
  name: string
  /** The ID in os-release, such as `orlop`. */
  id: string
  version: string
  /** A label that distinguishes this image from others of the same version. */
  variant?: string
  /** The machine's name until something better is known. */
  hostname: string
  /** Bytes of each partition; all are multiples of 1 MiB. */
  sizes: { esp: number; slot: number; oem: number; state: number }
  erofs: ErofsSettings
  /** Compression for machines that start before a release image is built. If absent, they wait for that image. */
  quick?: ErofsSettings
}

/** A recipe as written in its file: without a version, images have the default one. */
export type WrittenRecipe = Omit<Recipe, 'version'> & { version?: string }

export interface ErofsSettings {
  /** As `mkfs.erofs -z` takes it, such as `zstd,level=9`. */
  compressor: string
  /** Bytes compressed together (`-C`). */
  clusterSize: number
  /** Further features (`-E`). */
  features: string[]
  /**
   * Paths or patterns of files that use another compressor, with the reason. An `optional` rule's files may be missing.
   */
  special: { why: string; compressor: string; files: string[]; optional?: boolean }[]
  /** Compression for the files that change with every release. Defaults to that of the other files. */
  late?: Pick<ErofsSettings, 'compressor' | 'clusterSize'>
}

const MIB = 1024 ** 2

/** Bounds of a partition: the slot must hold an image, and sizes beyond this are typing errors. */
const SIZES_MIB = { esp: [40, 1024], slot: [64, 16384], oem: [4, 4096], state: [64, 65536] } as const

/**
 * Parses image/recipe.json.
 *
 * @throws UserError naming the file and the key for anything unknown, missing or out of bounds
 */
export function parseRecipe(text: string, file: string, arch?: Arch): WrittenRecipe {
  const top = parseStrict(text, file, arch)
  const sizes = top.object('sizes')
  const erofs = top.object('erofs')
  const partition = (key: keyof typeof SIZES_MIB) => {
    const size = sizes.size(key)
    const [min, max] = SIZES_MIB[key]
    if (size % MIB !== 0 || size < min * MIB || size > max * MIB)
      throw new UserError(`${file}: "sizes.${key}" must be whole MiB from ${min} MiB to ${max} MiB`)
    return size
  }
  const quick = top.has('quick') ? quickIn(top) : undefined
  const recipe: WrittenRecipe = {
    name: top.text('name', /^[A-Za-z][A-Za-z0-9 ]{0,30}$/, 'a name of letters, digits and spaces'),
    id: top.text('id', /^[a-z][a-z0-9._-]{0,30}$/, 'lower-case letters, digits, ".", "_" and "-"'),
    ...(top.has('version') ? { version: versionIn(top) } : {}),
    hostname: top.text('hostname', /^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$/, 'a host name without dots'),
    sizes: {
      esp: partition('esp'),
      slot: partition('slot'),
      oem: partition('oem'),
      state: partition('state'),
    },
    erofs: {
      compressor: compressorIn(erofs),
      clusterSize: erofs.size('clusterSize'),
      features: erofs.texts('features', { optional: true }),
      special: compressionRules(erofs, 'special'),
      ...(erofs.has('late') ? { late: plainIn(erofs, 'late') } : {}),
    },
    ...(quick === undefined ? {} : { quick }),
  }
  checkErofs(recipe.erofs, 'erofs', file)
  if (quick !== undefined) checkErofs(quick, 'quick', file)
  sizes.end()
  erofs.end()
  top.end()
  return recipe
}

/** The list of rules under a key, each with the files that it is for. */
export function compressionRules(object: StrictObject, key: string): ErofsSettings['special'] {
  return object.objects(key).map(special => {
    const rule = {
      why: special.text('why', /\S/, 'a sentence'),
      compressor: compressorIn(special),
      files: special.patterns('files'),
    }
    special.end()
    return rule
  })
}

function versionIn(top: StrictObject): string {
  return top.text('version', VERSION, 'a version such as "1.2.3" or "1.2.3-rc.1"')
}

/** A quick image uses one compressor for all files. */
function quickIn(top: StrictObject): ErofsSettings {
  return { ...plainIn(top, 'quick'), features: [], special: [] }
}

/** A compressor and the size of its clusters, with the reason. */
function plainIn(object: StrictObject, key: string): Pick<ErofsSettings, 'compressor' | 'clusterSize'> {
  const plain = object.object(key)
  plain.text('why', /\S/, 'a sentence')
  const settings = { compressor: compressorIn(plain), clusterSize: plain.size('clusterSize') }
  plain.end()
  return settings
}

function compressorIn(object: StrictObject): string {
  const known = /^(zstd|lz4|lz4hc|lzma)(,level=\d{1,3})?$/
  return object.text('compressor', known, 'zstd, lzma, lz4 or lz4hc, with ",level=N"')
}

const COMPRESSORS_MAX = 4

function checkErofs(settings: ErofsSettings, key: string, file: string): void {
  const { clusterSize, features, special, late } = settings
  for (const size of [clusterSize, late?.clusterSize ?? clusterSize])
    if (!Number.isInteger(Math.log2(size)) || size < 4096 || size > MIB)
      throw new UserError(`${file}: "${key}.clusterSize" must be a power of two from "4 KiB" to "1024 KiB"`)
  if (special.length >= COMPRESSORS_MAX)
    throw new UserError(`${file}: "${key}.special" may have ${COMPRESSORS_MAX - 1} rules`)
  for (const feature of features)
    if (!/^\^?[a-z0-9-]+(=\d+)?$/.test(feature))
      throw new UserError(
        `${file}: "${key}.features": "${feature}" is not a feature name as mkfs.erofs -E takes it`,
      )
}
