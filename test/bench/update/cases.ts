import { execFile } from 'node:child_process'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import type { Lock } from '../../../build/deb/lock.ts'
import { takeBackFix, takeNode } from './fixes.ts'

/** A change that releases bring, made to a copy of the sources. */
export interface Change {
  id: string
  what: string
  /** The most that a machine may fetch: in bytes, and as a share of casync's bytes or of all files. */
  goal: { bytes?: number; ofCasync?: number; ofAll?: number }
  /** The slot that runs holds nothing of the new version. */
  isEmpty?: boolean
  /** Makes the old version, where that is not this checkout. */
  base?: Edit
  change?: Edit
  /** The copy's own builder builds the old version, since the builder finds Node beside itself. */
  isBuiltByCopy?: boolean
}

/** `Edit` changes the sources in a folder. It may return the versions that are compared, as a string. */
export type Edit = (folder: string) => Promise<unknown>

const REPOSITORY = resolve(import.meta.dirname, '../../..')
const LOCK = 'image/packages.lock.json'
/** Two commits whose daemons are 2,000 lines apart; the packages of the later one are older than today's. */
const EARLIER = '20a4dda'
const LATER = '2cebe10'
/** The release of Node before the pinned one. */
const NODE_BEFORE = '26.15.0'
const run = promisify(execFile)

/** Changes that are measured, in the order of the table. */
export const CASES: readonly Change[] = [
  {
    id: 'daemon-change',
    what: 'one more line in a daemon',
    goal: { bytes: 0.4e6, ofCasync: 1 / 4 },
    change: async folder => {
      const path = join(folder, 'daemons/fleet/main.ts')
      const text = await readFile(path, 'utf8')
      const line = "  if (process.env.FLEET_GREETING) process.stderr.write('hello\\n')\n"
      const changed = text.replace(/^export async function main\(.*\n/m, `$&${line}`)
      if (changed === text) throw new Error(`${path} has no function main`)
      await writeFile(path, changed)
    },
  },
  {
    id: 'daemons-2000-lines',
    what: '2,000 lines across the daemons',
    goal: { bytes: 1e6, ofCasync: 1 / 2 },
    base: folder => takeDaemons(folder, EARLIER),
    change: folder => takeDaemons(folder, LATER),
  },
  {
    id: 'libssl-fix',
    what: "Debian's fix of libssl",
    goal: { ofCasync: 1 / 4 },
    base: folder => takeBackFix(folder, 'libssl3t64'),
  },
  {
    id: 'libc-fix',
    what: "Debian's fix of libc",
    goal: { ofCasync: 1 / 4 },
    base: folder => takeBackFix(folder, 'libc6'),
  },
  {
    id: 'node-update',
    what: 'the next release of Node',
    goal: { ofCasync: 1 / 4 },
    base: folder => takeNode(folder, NODE_BEFORE),
    isBuiltByCopy: true,
  },
  {
    id: 'kernel-update',
    what: 'another kernel package',
    goal: { ofCasync: 1 },
    change: folder => takeOldPackages(folder, /^linux-image-/),
  },
  {
    id: 'docker-update',
    what: 'another containerd package',
    goal: { ofCasync: 1 },
    change: folder => takeOldPackages(folder, /^containerd$/),
  },
  { id: 'full', what: 'an empty slot', goal: { ofAll: 1.01 }, isEmpty: true },
]

/** Puts the programs of a commit in the place of today's. */
async function takeDaemons(folder: string, commit: string): Promise<void> {
  await take(folder, commit, ['daemons', 'update-engine', 'image/programs.json'])
  // Today's units start programs that did not exist yet.
  await take(folder, LATER, ['image/overlay'])
}

/** Puts files of a commit in the place of today's. */
async function take(folder: string, commit: string, places: readonly string[]): Promise<void> {
  for (const place of places) await rm(join(folder, place), { recursive: true })
  const git = ['-C', REPOSITORY]
  const { stdout } = await run('git', [...git, 'ls-tree', '--name-only', commit, '--', ...places])
  const archive = join(folder, 'files.tar')
  const found = stdout.trim().split('\n')
  await run('git', [...git, 'archive', '--output', archive, commit, '--', ...found])
  await run('tar', ['-xf', archive, '-C', folder])
  await rm(archive)
}

/** Puts packages of an older lock in the place of their newer versions. */
async function takeOldPackages(folder: string, names: RegExp): Promise<void> {
  const { stdout } = await run('git', ['-C', REPOSITORY, 'show', `${LATER}:${LOCK}`], {
    maxBuffer: 1 << 24,
  })
  const old = (JSON.parse(stdout) as Lock).packages.filter(({ name }) => names.test(name))
  const path = join(folder, LOCK)
  const lock = JSON.parse(await readFile(path, 'utf8')) as Lock
  const replaced = lock.packages.filter(({ name }) => names.test(name)).map(({ name }) => name)
  lock.packages = [...lock.packages.filter(({ name }) => !replaced.includes(name)), ...old].toSorted(
    (a, b) => (a.name < b.name ? -1 : 1),
  )
  // The name of a kernel package has its version in it.
  for (const members of Object.values(lock.groups)) {
    const index = members.findIndex(name => replaced.includes(name))
    if (index >= 0) members.splice(index, 1, old[0]!.name)
  }
  // A refreshed lock has another date too, which is that of the files in the image.
  lock.date += 86_400
  await writeFile(path, JSON.stringify(lock))
}
