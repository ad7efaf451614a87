// Unpacks an archive that a container has filled, and so trusts none of it. All of it goes into a new folder of ours
// first, and takes its place by renames only when it is whole.

import { rmSync } from 'node:fs'
import {
  chmod,
  link,
  lstat,
  mkdir,
  mkdtemp,
  open,
  readdir,
  realpath,
  rename,
  stat,
  symlink,
  utimes,
} from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { type Member, membersOf } from '#lib/apps/archive/read.ts'
import { errorCode } from '#lib/errors.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { printable } from '#lib/printable.ts'
import { Failure } from '../../io.ts'
import { type Found, landingOf, nameOf, partsBelow, staysInside } from '../copy.ts'
import { beforeEnding } from './ending.ts'

/** Without setuid, setgid and the sticky bit. */
const PERMISSIONS = 0o777
const NAME_SHOWN_MAX = 200

interface Paths {
  /** In the container. It gives the copy its name, which the archive must not choose. */
  source: string
  target: string
}

/** `receive` copies Docker's archive of a path to a target on this computer. @throws Failure */
export async function receive(
  bytes: AsyncIterable<Uint8Array>,
  paths: Paths,
  note: (line: string) => void,
): Promise<void> {
  let [scratch, place] = ['', '']
  const remove = (): void => {
    if (scratch !== '') rmSync(scratch, { recursive: true, force: true, maxRetries: 3 })
  }
  using _ = beforeEnding(remove)
  try {
    let tree: Tree | undefined
    for await (const member of membersOf(bytes, 'run the command again')) {
      if (tree === undefined) {
        place = await placeOf(member, paths)
        // A rename stays within one file system, and the folder above may not be ours.
        const isMerged = (await unlessAbsent(lstat(place)))?.isDirectory() === true
        scratch = await mkdtemp(join(isMerged ? place : dirname(place), '.fleetctl-cp-'))
        tree = new Tree(join(scratch, 'copy'), member, note)
      }
      await tree.add(member)
    }
    if (tree === undefined) throw new Failure('Docker has sent an empty archive; run the command again')
    await tree.finish()
    // All renames are known before the first, so a refusal changes nothing.
    const all: [string, string][] = []
    for await (const pair of renames(tree.top, place)) all.push(pair)
    for (const [from, to] of all) await rename(from, to)
  } finally {
    remove()
  }
}

/** `placeOf` returns the path that the archive's first entry gets. */
async function placeOf({ header }: Member, { source, target }: Paths): Promise<string> {
  if (header.type === 'symlink')
    throw new Failure(`${source} is a link to ${shown(header.linkname ?? '')}; add -L to copy what is there`)
  if (header.type !== 'file' && header.type !== 'directory')
    throw new Failure(`${source} is not a file or folder`)
  const found = await foundAt(target)
  const landing = landingOf(header.type === 'directory', target, found)
  // The user has named the target, so a link there is followed. None below it is.
  const real = found === 'nothing' ? resolve(target) : await realpath(target)
  if (found === 'nothing' && (await foundAt(dirname(real))) !== 'folder')
    throw new Failure(`there is no folder ${dirname(target)}; make it first`)
  return landing === 'inside' ? join(real, nameOf(source)) : real
}

async function foundAt(path: string): Promise<Found> {
  const stats = await unlessAbsent(stat(path))
  if (stats === undefined) return 'nothing'
  if (stats.isDirectory()) return 'folder'
  if (stats.isFile()) return 'file'
  // The rename would replace a device such as /dev/null.
  throw new Failure(`${path} is not a file or folder; name one, or - for a tar on stdout`, 2)
}

/**
 * `Tree` makes each entry anew, and only in a folder that it has made itself. So nothing is written through a link, also
 * where the file system takes two names for one.
 */
class Tree {
  readonly top: string
  readonly #root: Member
  readonly #note: (line: string) => void
  readonly #folders = new Map<string, Member['header']>()
  readonly #files = new Set<string>()

  constructor(top: string, root: Member, note: (line: string) => void) {
    this.top = top
    this.#root = root
    this.#note = note
  }

  async add(member: Member): Promise<void> {
    const { name } = member.header
    const path = member === this.#root ? this.top : this.#pathOf(name)
    if (path === undefined || (path !== this.top && !this.#folders.has(dirname(path))))
      throw refusal(name, 'is outside the copy, or behind a link')
    await this.#make(path, member).catch(error => {
      if (errorCode(error) === 'ENAMETOOLONG') throw refusal(name, 'is too long for this computer')
      if (errorCode(error) !== 'EEXIST') throw error
      throw refusal(name, 'comes twice, or differs from another name only in case')
    })
    for await (const _ of member);
  }

  /** A folder's time changes with each entry in it, and so comes last. Its owner keeps the right to move and remove it. */
  async finish(): Promise<void> {
    for (const [path, { mode, mtime }] of this.#folders) {
      await chmod(path, (mode & PERMISSIONS) | 0o700)
      await utimes(path, timeOf(mtime), timeOf(mtime))
    }
  }

  async #make(path: string, member: Member): Promise<void> {
    const { header } = member
    const [name, target] = [header.name, header.linkname ?? '']
    if (header.type === 'directory') {
      await mkdir(path, 0o700)
      this.#folders.set(path, header)
    } else if (header.type === 'file') {
      await using file = await open(path, 'wx', 0o600)
      for await (const chunk of member) await file.writeFile(chunk)
      await file.chmod((header.mode & PERMISSIONS) | 0o400)
      await file.utimes(timeOf(header.mtime), timeOf(header.mtime))
      this.#files.add(path)
    } else if (header.type === 'link') {
      const first = this.#pathOf(target)
      if (first !== undefined && this.#files.has(first)) await link(first, path)
      else this.#note(`${shown(name)} is a hard link to no file of the copy, and is left out`)
    } else if (header.type === 'symlink') {
      const depth = path.slice(this.top.length + 1).split('/').length - 1
      if (staysInside(target, depth)) await symlink(target, path)
      else this.#note(`${shown(name)} is a link that leaves the copy, to ${shown(target)}, and is left out`)
    } else this.#note(`${shown(name)} is a pipe or device, and is left out`)
  }

  #pathOf(name: string): string | undefined {
    const bare = (path: string): string => path.replace(/\/$/, '')
    const parts = partsBelow(bare(this.#root.header.name), bare(name))
    return parts && join(this.top, ...parts)
  }
}

/** `renames` merges folders, and replaces all else. A link that is there already is replaced, and never followed. */
async function* renames(from: string, to: string): AsyncGenerator<[string, string]> {
  const [fresh, old] = [await lstat(from), await unlessAbsent(lstat(to))]
  if (old !== undefined && old.isDirectory() !== fresh.isDirectory())
    throw new Failure(
      `${printable(to)} is ${old.isDirectory() ? 'a' : 'no'} folder here, unlike in the container; move it away. Nothing was copied`,
    )
  if (old?.isDirectory()) {
    for (const name of await readdir(from)) yield* renames(join(from, name), join(to, name))
    return
  }
  if (old !== undefined && fresh.isFile()) {
    // Else a power cut could leave an empty file in place of the old one.
    await using file = await open(from)
    await file.sync()
  }
  yield [from, to]
}

function timeOf(mtime: Date): Date {
  return mtime.getTime() >= 0 ? mtime : new Date(0)
}

function shown(name: string): string {
  return printable(name.slice(0, NAME_SHOWN_MAX))
}

function refusal(name: string, why: string): Failure {
  return new Failure(`${shown(name)} ${why}, so nothing was copied; a TARGET of - gives the tar as it is`)
}
