import { createHash } from 'node:crypto'
import { createReadStream, createWriteStream } from 'node:fs'
import { copyFile, mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { pack } from 'tar-stream'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { Cache } from '../../../cache/host/cache.ts'
import { fetchPackages } from '../../../deb/host/fetch.ts'
import { unpackPackages } from '../../../deb/host/unpack.ts'
import { packagesOf } from '../../../deb/lock.ts'
import { makeExtensions } from '../../../extensions/host/build.ts'
import { variantOf } from '../../../formats/host/outputs.ts'
import { readData } from '../../../host/data.ts'
import { type Built, buildWithParts, identityOf, type Prepared, prepareSystem } from '../../../host/image.ts'
import { programsWithLibraries } from '../../../initrd/host/closure.ts'
import { COMMAND_LINE_BYTES } from '../../../kernel/cmdline.ts'
import { writeInstallFile } from '../../../kits/host/install.ts'
import { writeIso } from '../../../kits/host/iso.ts'
import { writeNetbootInitrd } from '../../../kits/host/netboot.ts'
import { root } from '../../../place.ts'
import { lockOfSame } from '../../../refresh/compare.ts'
import { lookForFixes } from '../../../refresh/host/look.ts'
import { readContent } from '../../../rootfs/host/read-content.ts'
import { mergePackages } from '../../../rootfs/merge.ts'
import { Findings } from '../../../tolerance.ts'
import { OWN_SOURCE_WORDS } from '../../scripts/jump.ts'
import { DISC_FILE, type Job, PARTS_FILE, type Parts } from '../job.ts'

const TOOLS = ['usr/sbin/kexec', 'usr/bin/efibootmgr', 'usr/bin/busybox']
/** The disc's own kernel arguments. */
const DISC_WORDS_BYTES = 300

/** `buildParts` does a job in the current folder. @throws UserError as `buildImage` */
export async function buildParts(job: Job, progress: Progress): Promise<void> {
  const cache = await Cache.open()
  const variant = variantOf({ root, variant: job.variant })
  const where = {
    root,
    folder: resolve(),
    arch: job.arch,
    variant,
    extensions: job.extensions,
    cache,
    progress,
  }
  const check = 'contents' in job.packages ? job.packages : await lookForFixes(job.packages, where)
  const keys = resolve('keys')
  const findings = new Findings()
  const isLocked = 'isLocked' in job.packages && job.packages.isLocked
  const common = {
    root,
    cache,
    progress,
    keys,
    quick: job.isQuick,
    mayRefresh: false,
    lock: check.contents.lock,
    tolerate: isLocked ? undefined : findings.tolerate,
  }
  const prepare = async (version: string, lock = common.lock) => {
    const prepared = await prepareSystem({ ...common, lock, version, variant })
    const extensions = await makeExtensions(job.extensions, { ...common, lock, version })
    const hashes = extensions.map(({ extension }) => extension.verity.rootHash)
    const inputs = JSON.stringify([identityOf(prepared.system), hashes, job.isQuick])
    return { prepared, extensions, system: createHash('sha256').update(inputs).digest('hex') }
  }
  const at = (name: string) => join(job.out, name)
  const finish = (slot?: Parts['slot']) =>
    writeFile(at(PARTS_FILE), JSON.stringify({ look: check, slot, warnings: findings.warnings() }))
  await rm(job.out, { recursive: true, force: true })
  await mkdir(job.out, { recursive: true })
  if (job.isLookOnly) return await finish()
  const { last } = job
  const lock = last && lockOfSame(check.contents, last.contents)
  if (lock !== undefined && (await prepare(last!.version, lock)).system === last!.system)
    return await finish()

  const { version } = job
  const { prepared, extensions, system } = await prepare(version)
  const built = await buildWithParts({ ...common, version, variant, out: at('disk') })
  const { slot } = built.parts
  if (job.discKeys === undefined) {
    await copyFile(slot.root.path, at('root.img'))
    await writeFile(at('vmlinuz'), readContent(slot.vmlinuz))
    await writeFile(at('initrd'), readContent(slot.initrd))
    for (const { extension, path } of extensions) await copyFile(path, at(`${extension.name}.ext`))
    await writeInstallerFiles(job.out, built)
    await writeTools(at('tools.tar'), prepared)
  } else await writeDisc(at(DISC_FILE), built, job.discKeys)
  await rm(at('disk'), { recursive: true })
  const { dataSize, verity } = slot.root
  const { words } = prepared.system.inputs
  await finish({ system, variant, words, dataSize, verity, extensions: extensions.map(one => one.extension) })
}

async function writeInstallerFiles(out: string, { parts, context }: Built): Promise<void> {
  // The disc names the file in its list in the same way, so one file serves both.
  const install = join(out, `orlop-${parts.slot.version}.install.zst`)
  const pieces = await writeInstallFile(install, parts, context)
  await rename(install, join(out, 'install.zst'))
  const whole = join(out, 'disk', 'initrd')
  const rootAt = await writeNetbootInitrd(whole, { ...parts, pieces })
  await pipeline(createReadStream(whole, { end: rootAt - 1 }), createWriteStream(join(out, 'initrd.head')))
  const start = rootAt + parts.slot.root.dataSize
  await pipeline(createReadStream(whole, { start }), createWriteStream(join(out, 'initrd.tail')))
}

/** `writeTools` packs the programs with their loader and libraries, so that they run on any Linux of their architecture. */
async function writeTools(path: string, { lock, context }: Prepared): Promise<void> {
  const packages = packagesOf(lock, 'takeover')
  const contents = await unpackPackages(packages, await fetchPackages(packages, context), context)
  const archive = pack()
  for (const { path: name, file } of programsWithLibraries(mergePackages(contents, lock.date), TOOLS))
    archive.entry(
      { name: basename(name), mode: 0o755, mtime: new Date(0) },
      Buffer.from(readContent(file.content)),
    )
  archive.finalize()
  await pipeline(archive, createWriteStream(path))
}

async function writeDisc(path: string, { parts, context }: Built, keys: readonly string[]): Promise<void> {
  const words = [...OWN_SOURCE_WORDS, ...keys.map(key => `"sshkey=${key}"`)].join(' ')
  if (words.length + DISC_WORDS_BYTES > COMMAND_LINE_BYTES)
    throw new UserError(
      `the ${keys.length} logins do not fit on the disc's kernel command line`,
      'choose some with --ssh-key',
    )
  const menu = (await readData(root, 'image/boot/disc.cfg')).replace(/^ *\$load .*$/m, line => `${line} KEYS`)
  // writeIso fills in words that a key may contain, so the keys are split by quotes, which GRUB joins again.
  const safe = words.replaceAll(/VERSION|SIZE|CONSOLES/g, word => `${word[0]}""${word.slice(1)}`)
  await writeIso(path, { ...parts, menu: menu.replace('KEYS', () => safe) }, context)
}
