import type { Stats } from 'node:fs'
import {
  chmod,
  chown,
  lchown,
  link,
  lstat,
  mkdir,
  readFile,
  readlink,
  realpath,
  rename,
  rm,
  stat,
  symlink,
  unlink,
} from 'node:fs/promises'
import { posix } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { isWithin } from '../../plan/places.ts'
import type { Content, DirectoryStep, FileStep, LinkStep } from '../../plan/plan.ts'
import { locate, type Target } from './machine.ts'

export interface Owner {
  uid: number
  gid: number
}

const FILE_MODE = 0o644
const DIRECTORY_MODE = 0o755
const MODE_BITS = 0o7777
/** The suffix of a new link until it is renamed into place. */
const NEW = '.orlop-new'
/** The upper layer of /etc, which holds all that was changed on this machine. */
const ETC_UPPER = '/state/etc.upper'
/** Files of the image that logins depend on. Other systems have them too, so their configurations say `overwrite`. */
const LOGIN_FILES = /^\/(passwd|group|g?shadow|sudoers|nsswitch\.conf|ssh\/sshd_config|pam\.d\/.*)$/

/** `lstatIfThere` returns the status of a path without following a link, or undefined if it does not exist. */
export async function lstatIfThere(path: string): Promise<Stats | undefined> {
  return await unlessAbsent(lstat(path))
}

/**
 * `applyFile` makes a file match its step, and returns whether it changed. A concurrent reader sees the old or the new
 * file.
 *
 * @param owner of the file; undefined: root for a new one, as it is for an existing one
 * @param fresh parts of `append` that are new, and so belong at the end even if the file has them further up
 */
export async function applyFile(
  step: FileStep,
  owner: Owner | undefined,
  target: Target,
  fresh: readonly Content[] = [],
): Promise<boolean> {
  const path = locate(target, step.path)
  const there = await lstatIfThere(path)
  if (there?.isDirectory())
    throw new UserError(`${step.path} is a directory and cannot be replaced by a file`)
  const old = there?.isFile() ? await readFile(path) : undefined
  if (step.content === undefined && step.append.length === 0 && old !== undefined)
    return await restore(path, there!, step.mode, owner, target)
  const base = step.content === undefined ? (old ?? Buffer.alloc(0)) : bytesOf(step.content)
  // A configuration is applied again and again, and must append only once.
  const tail = Buffer.concat(fresh.map(bytesOf))
  const due = new Set(old?.subarray(-tail.length).equals(tail) ? [] : fresh)
  const added = step.append
    .filter(part => step.content !== undefined || due.has(part) || !contains(old, bytesOf(part)))
    .map(bytesOf)
  const bytes = Buffer.concat([base, ...added])
  if (old !== undefined && bytes.equals(old)) return await restore(path, there!, step.mode, owner, target)
  const mayReplace = step.overwrite || there === undefined || step.content === undefined
  if (!mayReplace && !(await isOfImage(path, target)))
    throw new UserError(`${step.path} exists with different content, and overwrite is not set`)
  await makeParents(step.path, target)
  const mode = step.mode ?? (old === undefined ? FILE_MODE : there!.mode & MODE_BITS)
  const keeper = owner ?? (old === undefined ? undefined : { uid: there!.uid, gid: there!.gid })
  // The file stays private until it has its owner.
  await replaceFile(
    path,
    async file => {
      await file.writeFile(bytes)
      if (keeper !== undefined && target.chown) await file.chown(keeper.uid, keeper.gid)
      await file.chmod(mode)
    },
    { mode: 0o600 },
  )
  return true
}

/**
 * `isOfImage` tells whether an existing path is a default in the image's /etc that nobody has changed. Replacing it loses
 * nothing, and a configuration that was written for another system cannot know that it is there.
 */
async function isOfImage(path: string, target: Target): Promise<boolean> {
  const [etc, upper] = [await realpath(locate(target, '/etc')).catch(() => ''), locate(target, ETC_UPPER)]
  const folder = await realpath(posix.dirname(path))
  if (etc === '' || !isWithin(folder, etc) || (await lstatIfThere(upper)) === undefined) return false
  // The upper layer knows nothing of a disk that is mounted below /etc.
  if ((await stat(folder)).dev !== (await stat(etc)).dev) return false
  const name = `${folder.slice(etc.length)}/${posix.basename(path)}`
  return !LOGIN_FILES.test(name) && (await lstatIfThere(upper + name)) === undefined
}

/** `contains` does not count a part that is commented out: `#a=1` does not contain `a=1`. */
function contains(file: Buffer | undefined, part: Uint8Array): boolean {
  if (file === undefined || part.length === 0) return false
  for (let at = file.indexOf(part); at !== -1; at = file.indexOf(part, at + part.length))
    if (!/(^|\n)[#;][ \t]?$/.test(file.toString('latin1', Math.max(0, at - 3), at))) return true
  return false
}

/** `applyDirectory` makes a directory match its step. */
export async function applyDirectory(
  step: DirectoryStep,
  owner: Owner | undefined,
  target: Target,
): Promise<boolean> {
  const path = locate(target, step.path)
  let there = await lstatIfThere(path)
  // A link to a directory counts as a directory, as for mkdir -p.
  if (there?.isSymbolicLink() && !step.overwrite) {
    await needDirectory(path, step.path)
    return false
  }
  if (there !== undefined && !there.isDirectory()) {
    if (!step.overwrite)
      throw new UserError(`${step.path} exists and is not a directory, and overwrite is not set`)
    await unlink(path)
    there = undefined
  }
  if (there !== undefined) return await restore(path, there, step.mode, owner, target)
  await makeParents(step.path, target)
  await mkdir(path)
  await restore(path, (await lstat(path))!, step.mode ?? DIRECTORY_MODE, owner, target)
  await syncDirectory(posix.dirname(path))
  return true
}

/** `applyLink` makes a link match its step. A hard link's target is a path of the plan; a symlink's is literal. */
export async function applyLink(step: LinkStep, owner: Owner | undefined, target: Target): Promise<boolean> {
  const path = locate(target, step.path)
  const there = await lstatIfThere(path)
  if (step.hard) {
    const same = await lstatIfThere(locate(target, step.target))
    if (same === undefined) throw new UserError(`${step.path}: there is no ${step.target} to link to`)
    if (there !== undefined && there.ino === same.ino && there.dev === same.dev) return false
  } else if (there?.isSymbolicLink() && (await readlink(path)) === step.target) return false
  if (there !== undefined) {
    if (!step.overwrite && !(await isOfImage(path, target)))
      throw new UserError(`${step.path} exists and is not this link, and overwrite is not set`)
    if (there.isDirectory())
      throw new UserError(`${step.path} is a directory and cannot be replaced by a link`)
  }
  await makeParents(step.path, target)
  const fresh = `${path}${NEW}`
  await rm(fresh, { force: true })
  if (step.hard) await link(locate(target, step.target), fresh)
  else await symlink(step.target, fresh)
  if (owner !== undefined && target.chown && !step.hard) await lchown(fresh, owner.uid, owner.gid)
  await rename(fresh, path)
  await syncDirectory(posix.dirname(path))
  return true
}

/** Makes the directories above a path that are missing, for everybody to enter. */
export async function makeParents(path: string, target: Target): Promise<void> {
  const parent = posix.dirname(path)
  if (parent === '/' || parent === '.') return
  try {
    await mkdir(locate(target, parent), { recursive: true, mode: DIRECTORY_MODE })
  } catch (error) {
    const code = errorCode(error)
    if (code !== 'ENOTDIR' && code !== 'EEXIST') throw error
    throw new UserError(`${path}: a parent is not a directory`)
  }
}

/** The bytes of a content that was fetched. */
export function bytesOf(content: Content): Uint8Array {
  if (content.kind === 'inline') return content.bytes
  throw new Error(`${content.url} was not fetched before it was to be written`)
}

/** `restore` sets the mode and owner of an existing path. */
async function restore(
  path: string,
  there: Stats,
  mode: number | undefined,
  owner: Owner | undefined,
  { chown: mayChown }: Target,
): Promise<boolean> {
  let changed = false
  if (owner !== undefined && mayChown && (there.uid !== owner.uid || there.gid !== owner.gid)) {
    await chown(path, owner.uid, owner.gid)
    changed = true
  }
  // Set the mode after the owner, because chown clears the setuid bit.
  if (mode !== undefined && ((there.mode & MODE_BITS) !== mode || changed)) {
    await chmod(path, mode)
    changed = true
  }
  return changed
}

async function needDirectory(path: string, shown: string): Promise<void> {
  // Any failure, such as a loop of links, leaves the path unusable as a directory.
  const behind = await stat(path).catch(() => undefined)
  if (!behind?.isDirectory())
    throw new UserError(`${shown} is a link that does not point to a directory, and overwrite is not set`)
}
