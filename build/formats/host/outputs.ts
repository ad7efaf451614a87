import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { makeExtensions } from '../../extensions/host/build.ts'
import { holderOf } from '../../host/data.ts'
import { type BuildOptions, type BuildResult, buildWithParts } from '../../host/image.ts'
import { makeKits } from '../../kits/host/kits.ts'
import type { OemFile } from '../../kits/host/oem.ts'
import { keysFolder } from '../../release/host/keyring.ts'
import { readVariant, VARIANTS } from '../../variants/host/read.ts'
import { takesExtensions } from '../../variants/variant.ts'
import { isPc } from '../../vm/machine/arguments.ts'
import { AGENTS, agentFiles } from './agent.ts'
import { FORMATS, type Format, type Kit } from './formats.ts'
import { type DiskFormat, writeTailored } from './tailor.ts'
import type { UserData } from './user-data.ts'

/** The name of the image without a variant, for flags whose default is another. */
export const DEFAULT_VARIANT = 'default'
/** The kits that start machines from memory. */
export const BOOT_KITS: readonly Kit[] = ['pxe', 'iso']
/** Their variant on a PC unless another is named: they start on unknown hardware, and the installer installs what runs. */
const BOOT_VARIANT = 'metal'
/** The folder of images with user data, apart from those that may be published. */
const CONFIGURED = 'configured'

export interface OutputOptions extends Omit<BuildOptions, 'formats' | 'kits'> {
  formats: readonly (Format | Kit)[]
  /** Goes into every disk, and into neither boxes nor boot kits. */
  userData?: UserData | undefined
  withoutAgent?: boolean
}

export interface Outputs extends BuildResult {
  /** The system in the boot kits, when it is not that of the disks. */
  bootSystem?: Pick<BuildResult, 'sbom' | 'rootHash' | 'sizes'> & { variant: string }
}

/** Builds the raw image and the formats asked for, each of its own variant. @throws UserError as `buildImage` */
export async function buildOutputs(options: OutputOptions): Promise<Outputs> {
  const { formats, userData } = options
  checkKits(formats, options.arch)
  const variant = variantOf(options)
  const disks = [...FORMATS, 'ova' as const].filter(one => one === 'raw' || formats.includes(one))
  const agents = await agentsFor(disks, { ...options, variant })
  const tailored = disks.filter(one => userData !== undefined || agents.has(one))
  const isPlain = (one: Format | Kit) => formats.includes(one) && !tailored.some(other => other === one)
  const bootKits = BOOT_KITS.filter(isPlain)
  const isMixed = options.variant === undefined && bootKits.length > 0 && isPc(options.arch)
  const { result, parts, context } = await buildWithParts({
    ...options,
    variant,
    formats: FORMATS.filter(one => one !== 'raw').filter(isPlain),
    kits: [...(['ova', 'vagrant'] as const).filter(isPlain), ...(isMixed ? [] : bootKits)],
  })
  const place = userData && { out: join(parts.out, CONFIGURED), name: `${parts.name}-with-${userData.label}` }
  for (const format of tailored) {
    const oem = [...(userData ? [userData.file] : []), ...(agents.get(format) ?? [])]
    const path = await writeTailored({ ...parts, ...place, format, oem, isSecret: !!userData }, context)
    if (format === 'ova') result.kits.ova = [path]
    else result.images[format] = path
  }
  if (userData !== undefined) result.twins = []
  if (!isMixed) return result
  const { kits, sbom, rootHash, sizes } = await buildBootKits(bootKits, options)
  const bootSystem = { variant: BOOT_VARIANT, sbom, rootHash, sizes }
  return { ...result, kits: { ...result.kits, ...kits }, bootSystem }
}

/**
 * Builds kits that start machines from memory. Their names and URLs have a variant only if one is named, whichever is
 * the default.
 */
export async function buildBootKits(
  kits: readonly Kit[],
  options: Omit<BuildOptions, 'formats' | 'kits'>,
): Promise<BuildResult> {
  const isNamed = options.variant !== undefined || !isPc(options.arch)
  const variant = isNamed ? variantOf(options) : BOOT_VARIANT
  const { result, parts, context } = await buildWithParts({ ...options, variant, formats: [], kits: [] })
  const name = isNamed
    ? parts.name
    : parts.name.replace(`-${variant}-${result.version}`, `-${result.version}`)
  return { ...result, kits: await makeKits(kits, { ...parts, name }, context) }
}

/** Appliances and boxes describe a PC. */
function checkKits(formats: readonly (Format | Kit)[], arch: Arch | undefined): void {
  const kit = formats.find(one => one === 'ova' || one === 'vagrant')
  if (kit !== undefined && !isPc(arch))
    throw new UserError(
      `--format ${kit} is for ${DEFAULT_ARCH} only, not for ${arch}`,
      'use raw, qcow2, vmdk or iso',
    )
}

/** The variant that a name means. A user's own file of the name `default` goes first. */
export function variantOf({ root, variant }: Pick<BuildOptions, 'root' | 'variant'>): string | undefined {
  const file = `${VARIANTS}/${DEFAULT_VARIANT}.json`
  return variant === DEFAULT_VARIANT && !existsSync(join(holderOf(root, file), file)) ? undefined : variant
}

async function agentsFor(
  formats: readonly DiskFormat[],
  options: OutputOptions,
): Promise<Map<DiskFormat, OemFile[]>> {
  const wanted = options.withoutAgent ? [] : formats.filter(format => AGENTS[format] !== undefined)
  const { root, arch, cache, version, variant, progress, signal, keys = keysFolder() } = options
  if (variant !== undefined && !takesExtensions(await readVariant(root, variant, arch))) {
    for (const format of wanted)
      progress.note(`The ${format} has no ${AGENTS[format]}: extensions do not fit the variant ${variant}.`)
    return new Map()
  }
  const mayRefresh = options.mayRefresh ?? options.quick === true
  const names = wanted.map(format => AGENTS[format]!)
  const made = await makeExtensions(names, { root, arch, cache, version, progress, signal, keys, mayRefresh })
  const files = await Promise.all(made.map(agentFiles))
  return new Map(wanted.map((format, index) => [format, files[index]!]))
}
