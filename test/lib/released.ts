import { execFile } from 'node:child_process'
import { mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import type { Lock } from '../../build/deb/lock.ts'

const ROOT = resolve(import.meta.dirname, '../..')
/** The first release: what was written against it, or stored with it, keeps working. */
const COMMIT = '2cebe10'
/** The releases whose exports are promised, oldest first. A new release is added here. */
export const RELEASES_WITH_EXPORTS = ['6acda97', '7c77519a', '9600a615']
const LOCK = 'image/packages.lock.json'

const run = promisify(execFile)

/** `releasedIsMissing` says why a test of the first release cannot run here, or false. */
// biome-ignore format: each flag stands beside its value
export const releasedIsMissing: string | false = await run('git', [
  '-C', ROOT, 'cat-file', '-e', `${COMMIT}^{commit}`,
]).then(
  () => false,
  () => `this clone does not hold commit ${COMMIT}`,
)

/**
 * `layReleased` puts the sources of the first release, or of another commit, into a new folder. Debian's mirrors keep only
 * the newest packages, so those are of today.
 */
export async function layReleased(folder: string, commit: string = COMMIT): Promise<string> {
  await mkdir(folder)
  const archive = `${folder}.tar`
  await run('git', ['-C', ROOT, 'archive', '--output', archive, '--end-of-options', commit])
  await run('tar', ['-xf', archive, '-C', folder])
  await rm(archive)
  await renewLock(folder)
  await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  return folder
}

/** `renewLock` keeps the release's own choice of packages and its hashes of that choice, at today's versions. */
async function renewLock(folder: string): Promise<void> {
  const read = async (root: string): Promise<Lock> => JSON.parse(await readFile(join(root, LOCK), 'utf8'))
  const [then, now] = [await read(folder), await read(ROOT)]
  const groups = { ...then.groups }
  const known = new Set(now.packages.map(({ name }) => name))
  // A kernel package has its version in its name.
  for (const [name, members] of Object.entries(then.groups))
    if (!members.every(member => known.has(member))) groups[name] = now.groups[name]!
  // The release is built with today's Node too, which needs this library.
  groups.root = [...new Set([...groups.root!, 'libatomic1'])].sort()
  const wanted = new Set(Object.values(groups).flat())
  // Its runc is that of Debian's stable release, which today's lock has beside the one of `testing`.
  const runc = { ...now.packages.find(({ name }) => name.startsWith('runc/'))!, name: 'runc' }
  const isStable = !then.suites.some(({ name }) => name === 'testing')
  const packages = now.packages
    .filter(({ name }) => wanted.has(name))
    .map(item => (isStable && item.name === 'runc' ? runc : item))
  await writeFile(
    join(folder, LOCK),
    JSON.stringify({ ...then, date: now.date, suites: now.suites, groups, packages }),
  )
}

/** `buildReleased` has the first release build its image below a new folder, and gives the path of the raw disk. */
export async function buildReleased(folder: string): Promise<string> {
  const out = join(await layReleased(folder), 'out')
  await run(process.execPath, [join(folder, 'build/cli/main.ts'), 'build'], {
    env: { ...process.env, ORLOP_OUT: out },
  })
  return join(out, 'orlop-0.1.0.raw')
}
