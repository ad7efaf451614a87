import { createHash } from 'node:crypto'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type Arch, archSuffix } from '#lib/architecture.ts'
import { replaceFile } from '#lib/host/durable.ts'
import type { Progress } from '#lib/progress.ts'
import type { Binary } from '../bundle/host/binary.ts'
import type { Cache } from '../cache/host/cache.ts'
import { fetchImageOrRefresh, lockOfTools } from '../deb/host/fallback.ts'
import { ignoredFiles, readLock } from '../deb/host/repository.ts'
import { type Supply, supplyOf } from '../deb/host/supply.ts'
import { archOf, type Lock, lockPath } from '../deb/lock.ts'
import { type ImageFiles, imagesOf, writeImages } from '../disk/host/images.ts'
import type { Format, Kit } from '../formats/host/formats.ts'
import { fileBlob } from '../fs/host/blob.ts'
import type { InitrdParts } from '../initrd/host/initrd.ts'
import { firmwareEntries } from '../kernel/firmware.ts'
import { type KitFiles, type KitParts, makeKits } from '../kits/host/kits.ts'
import { replacingNode } from '../node/host/locked.ts'
import { nodePurl } from '../node/layout.ts'
import { openKeys } from '../release/host/keeper.ts'
import { keysFolder } from '../release/host/keyring.ts'
import type { SlotParts } from '../release/host/write.ts'
import { hashOf, sizeOf } from '../rootfs/content.ts'
import type { Content } from '../rootfs/entry.ts'
import { composeRoot, type Root } from '../rootfs/host/compose.ts'
import { readContent } from '../rootfs/host/read-content.ts'
import { treeDigest } from '../rootfs/host/texts.ts'
import { signSlot } from '../secure-boot/host/slot.ts'
import type { Owner } from '../secure-boot/owner.ts'
import { signProgram } from '../secure-boot/program.ts'
import type { Tolerate } from '../tolerance.ts'
import { VARIANTS } from '../variants/host/read.ts'
import { checkCanEncrypt, variantLock } from '../variants/lock.ts'
import { orlopOfImage } from './commit.ts'
import { compress, ROOT_DOCUMENT_PATH, type System, withoutStaleRules } from './compress.ts'
import { holderOf } from './data.ts'
import { checkFirmware } from './firmware.ts'
import { type Inputs, readInputs } from './inputs.ts'
import { noteOnce } from './notes.ts'
import { type BuildContext, type Parts, prepareParts } from './parts.ts'

export type { System }

export interface BuildOptions {
  /** The repository whose image/, kernel-config/, daemons/ and update-engine/ are built. */
  root: string
  cache: Cache
  out: string
  progress: Progress
  signal?: AbortSignal | undefined
  /** Formats to write in addition to raw, which is always written. */
  formats?: Exclude<Format, 'raw'>[]
  /** Kits to make out of the image, for other ways to start it. */
  kits?: readonly Kit[]
  /** The URL from which Vagrant fetches the boxes; by default the folder they are made in. */
  boxUrl?: string | undefined
  /** Fills slot b with the same system too: for tests of falling back. */
  bothSlots?: boolean
  /** Each machine of the image encrypts STATE with its TPM at the first boot. */
  encryptsState?: boolean
  /** The version of the image. Defaults to that of the recipe, or `defaultImageVersion`. */
  version?: string | undefined
  /** The machines' architecture; by default that of `lock`, else the default one. */
  arch?: Arch | undefined
  /** Name of a file in image/variants; by default the image is that of image/ itself. */
  variant?: string | undefined
  /** Signs what machines with Secure Boot start, so that they start nothing else. */
  owner?: Owner | undefined
  /** The keys whose releases its machines will take, or a folder for them; by default those of this user. */
  keys?: string | undefined
  /**
   * Saves time when local machines wait for the image. Unless the small release image is already built, the result is
   * an image of the same system that compresses in seconds and has another name.
   */
  quick?: boolean
  /**
   * Goes on with a refreshed lock from the cache when locked packages are gone for good. By default only `buildImage`
   * does, and only with `quick`.
   */
  mayRefresh?: boolean
  /** Packs no daemons, for a system that extensions are only checked against. Such a system cannot boot. */
  isOutline?: boolean
  /** Builds from this lock, which was resolved for the variant and the extensions, and not from the repository's. */
  lock?: Lock | undefined
  /** For a lock that no developer has seen: takes the findings that leave a working image, which then do not stop the build. */
  tolerate?: Tolerate | undefined
}

export interface BuildResult {
  version: string
  /** Path of each image; `raw` is sparse. */
  images: ImageFiles
  /** Paths of the files of each kit that was asked for. */
  kits: KitFiles
  /** Raw images of this system that are in the folder, compressed the one way or the other. */
  twins: string[]
  /** The bill of materials, SPDX JSON. */
  sbom: string
  rootHash: string
  sizes: {
    /** Apparent bytes of the raw image. */
    raw: number
    /** Bytes of the compressed root file system with its hash tree. */
    root: number
    kernel: number
    initrd: number
    /** Bytes of the single binary, and of the JavaScript in it. */
    binary: number
    bundle: number
  }
  /** Uncompressed bytes in the root file system by component. */
  components: Record<string, number>
  binary: Binary
}

/**
 * Builds the image: packages by lock → root file system → erofs with verity → disk. Every step is cached by what
 * decides it, so an unchanged repository is built in seconds; finished files replace older ones only when whole.
 *
 * @throws UserError for anything the user can put right
 */
export async function buildImage(options: BuildOptions): Promise<BuildResult> {
  return (await buildWithParts(options)).result
}

export interface Built {
  result: BuildResult
  parts: KitParts
  context: BuildContext
}

/** The same as `buildImage`, for callers that make further files. */
export async function buildWithParts(options: BuildOptions): Promise<Built> {
  const { system, binary, context } = await prepareSystem({ mayRefresh: options.quick === true, ...options })
  return await writeSystem(system, binary, options, context)
}

/** Builds what goes into a slot, and no disk around it: for a release. @throws UserError as `buildImage` */
export async function buildSlot(options: Omit<BuildOptions, 'out'>): Promise<SlotParts> {
  const { system, context } = await prepareSystem(options)
  const { root, initrd } = await compress(system, options, context)
  const { recipe, words } = system.inputs
  const slot = {
    version: recipe.version,
    arch: system.inputs.arch,
    variant: options.variant,
    root,
    vmlinuz: system.vmlinuz,
    initrd,
    words,
  }
  return options.owner === undefined ? slot : { ...slot, signatures: signSlot(slot, options.owner) }
}

export interface Prepared {
  system: System
  binary: Binary
  context: BuildContext
  /** The lock that was used, and whether it is a refreshed one from the cache. */
  lock: Lock
  isRefreshed: boolean
  supply: Supply
}

/** Collects the parts of an image, before anything is compressed. @throws UserError as `buildImage` */
export async function prepareSystem(options: Omit<BuildOptions, 'out'>): Promise<Prepared> {
  const { root, cache, progress, signal, tolerate } = options
  const keyring = await openKeys(options.keys ?? keysFolder())
  const inputs = await readInputs(
    root,
    options.version,
    options.variant,
    options.lock ? archOf(options.lock) : options.arch,
  )
  if (keyring.root.isForDevelopment) inputs.recipe.variant = 'development keys'
  const { variant, arch } = inputs
  if (options.encryptsState && variant) checkCanEncrypt(variant)
  const { mayRefresh = false } = options
  const note = noteOnce(progress)
  for (const line of await ignoredFiles(root)) note(line)
  const tracked = options.lock ?? (await readLock(root, { arch, variant, maySubstitute: mayRefresh, note }))
  const supply = supplyOf(root, options)
  const fallback = { root, cache, progress, signal, supply }
  const all = mayRefresh ? await fetchImageOrRefresh(tracked, variant, fallback) : tracked
  const lock = variant ? variantLock(all, variant, tolerate) : all
  // A given lock is a refreshed one, so its tools may be too.
  const toolsLock = await lockOfTools(lock, mayRefresh || options.lock !== undefined, fallback)
  const { context, ...parts } = await prepareParts(
    { root, lock, toolsLock, inputs, isOutline: options.isOutline === true, tolerate },
    { cache, mirrors: supply(lock), progress, signal },
  )
  const composed = await composeSystem(root, lock, inputs, parts, tolerate)
  if (tolerate) inputs.recipe.erofs = withoutStaleRules(inputs.recipe.erofs, composed.tree, tolerate)
  composed.tree.put({
    type: 'file',
    path: ROOT_DOCUMENT_PATH,
    uid: 0,
    gid: 0,
    mode: 0o644,
    mtime: lock.date,
    origin: 'orlop',
    content: { kind: 'bytes', bytes: keyring.newest.bytes },
  })
  const { names, microcode } = parts.firmware
  const kind = all !== tracked ? 'refreshed' : holderOf(root, lockPath(arch)) === root ? 'shipped' : 'own'
  checkFirmware(composed.tree, { names: names.all, inputs, lock: kind }, note, tolerate)
  const initrd: InitrdParts = {
    busybox: parts.busybox,
    root: composed.tree,
    modules: [...parts.modules.initrd, ...firmwareEntries(names.initrd, composed.tree)],
    microcode,
    init: inputs.init,
  }
  const vmlinuz = signedKernel(parts.kernel.vmlinuz.content, options.owner)
  const system = { inputs, composed, initrd, vmlinuz, time: lock.date }
  return { system, binary: parts.binary, context, lock: all, isRefreshed: all !== tracked, supply }
}

function signedKernel(kernel: Content, owner: Owner | undefined): Content {
  return owner === undefined
    ? kernel
    : { kind: 'bytes', bytes: signProgram(readContent(kernel), 'the kernel', owner) }
}

async function composeSystem(
  root: string,
  lock: Lock,
  inputs: Inputs,
  parts: Parts,
  tolerate: Tolerate | undefined,
): Promise<Root> {
  const { binary, kernel, modules } = parts
  // A firmware package that is in the root as a whole is not added again.
  const firmware = parts.firmware.packages.filter(one => !lock.groups.root?.includes(one.package.name))
  const packages = [...parts.packages, ...firmware]
  return await composeRoot({
    packages,
    kernel: { entries: modules.image, release: kernel.version },
    binary,
    programs: binary.programs,
    bundled: [
      {
        name: 'node',
        version: binary.nodeVersion,
        licence: 'MIT',
        purl: nodePurl(binary.nodeVersion, replacingNode(lock.node), inputs.arch),
      },
      ...(binary.libraries ?? []).map(one => ({
        ...one,
        purl: `pkg:npm/${one.name.replace('@', '%40')}@${one.version}`,
      })),
    ],
    imageFolder: join(root, 'image'),
    sysctl: inputs.sysctl,
    accounts: inputs.accounts,
    recipe: inputs.recipe,
    orlop: orlopOfImage(root),
    lock: { ...lock, groups: { ...lock.groups, root: packages.map(one => one.package.name) } },
    tolerate,
    variant: inputs.variant,
    variantsFolder: join(holderOf(root, `${VARIANTS}/${inputs.variant?.add.files ?? ''}`), VARIANTS),
  })
}

async function writeSystem(
  system: System,
  binary: Binary,
  options: BuildOptions,
  context: BuildContext,
): Promise<Built> {
  const { inputs, composed, vmlinuz, time } = system
  const { recipe, words, grubConfig } = inputs
  const { isQuick, root, initrd } = await compress(system, options, context)
  const microcodeBytes = system.initrd.microcode ? sizeOf(system.initrd.microcode) : 0
  const slot = { version: recipe.version, root, vmlinuz, initrd, microcodeBytes }
  const slots = options.bothSlots ? { a: slot, b: slot } : { a: slot }
  const released = imageName(inputs, options)
  const quick = `${released}-quick`
  const name = isQuick ? quick : released
  const identity = identityOf(system)
  const { images, key } = await writeImages(
    {
      out: options.out,
      name,
      identity,
      disk: {
        arch: inputs.arch,
        sizes: recipe.sizes,
        slots,
        grubConfig,
        words,
        time,
        isQuick,
        mayFill: options.tolerate !== undefined,
        owner: options.owner,
        encryptsState: options.encryptsState,
      },
      formats: options.formats ?? [],
    },
    context,
  )
  const { out, boxUrl } = options
  const parts = { root: options.root, out, name, key, arch: inputs.arch, raw: images.raw, slot, time, boxUrl }
  const kits = await makeKits(options.kits ?? [], parts, context)
  const sbom = join(options.out, `${name}.spdx.json`)
  await replaceFile(sbom, composed.sbom)
  const result = {
    version: recipe.version,
    images,
    kits,
    twins: await imagesOf(identity, options.out, [released, quick]),
    sbom,
    rootHash: root.verity.rootHash,
    sizes: {
      raw: (await stat(images.raw)).size,
      root: root.size,
      kernel: sizeOf(vmlinuz),
      initrd: sizeOf(initrd),
      binary: binary.size,
      bundle: binary.bundleBytes,
    },
    components: composed.report.components,
    binary,
  }
  return { result, parts, context }
}

/** `identityOf` names the system, however it is compressed. */
export function identityOf({ inputs, composed, initrd, vmlinuz }: System): string {
  const modules = initrd.modules.map(entry => (entry.type === 'file' ? hashOf(entry.content) : entry.path))
  const boot = [vmlinuz, initrd.init, initrd.busybox, inputs.grubConfig].map(hashOf)
  if (initrd.microcode) boot.push(hashOf(initrd.microcode))
  return createHash('sha256')
    .update(JSON.stringify([treeDigest(composed.tree), boot, modules, inputs.words, inputs.recipe.sizes]))
    .digest('hex')
}

/** `orlop-0.1.0`, `orlop-minimal-0.1.0-arm64`; with both slots filled it is another image and gets another name. */
function imageName({ recipe, arch }: Inputs, options: BuildOptions): string {
  const variant = options.variant === undefined ? '' : `-${options.variant}`
  return `${recipe.id}${variant}-${recipe.version}${archSuffix(arch)}${options.bothSlots ? '-both-slots' : ''}${options.owner ? '-secure-boot' : ''}${options.encryptsState ? '-encrypted' : ''}`
}

/** SHA-256 of a file, for people who compare builds. */
export async function sha256File(path: string): Promise<string> {
  return (await fileBlob(path)).sha256
}
