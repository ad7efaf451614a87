// Finds the commit of a checkout, a source archive or the npm package.

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { BUNDLES } from '../place.ts'
import { ORLOP_VERSION, type OrlopVersion } from '../version.ts'

/** The file in the npm package's bundles that has the text of `commitLines`. */
export const PACKED_COMMIT = 'commit.txt'
/** `git archive` writes the first of those lines into this file: see .gitattributes beside it. */
const ARCHIVED_COMMIT = 'build/cli/commit.txt'
const LINE = /^([0-9a-f]{40,64}(?:-modified)?)(?: (\d+))?$/
/** These paths can change an image. A commit of only pages or tests then needs no new image, and restarts no machine. */
const IMAGE_SOURCES = [
  ...['build', 'daemons', 'image', 'kernel-config', 'update-engine'],
  ...['package.json', 'package-lock.json', 'tsconfig.json'],
  ...[':!*.test.ts', ':!*/README.md'],
]
const GIT_TIMEOUT_MS = 30_000

/** `ownOrlop` returns the version of the Orlop in `root`, with the commit that is checked out. */
export function ownOrlop(root: string): OrlopVersion {
  return orlopOf(commitLine(root, 'all'))
}

/** `orlopOfImage` returns the same with the last commit that has changed a source of the image. */
export function orlopOfImage(root: string): OrlopVersion {
  return orlopOf(commitLine(root, 'image'))
}

/** `commitLines` records both commits for a copy without git, which then builds the same bytes. */
export function commitLines(root: string): string {
  return `${commitLine(root, 'all')}\n${commitLine(root, 'image')}\n`
}

function orlopOf(line: string): OrlopVersion {
  const [, commit, date = 0] = LINE.exec(line) ?? []
  return { version: ORLOP_VERSION, ...(commit && { commit }), commitDate: Number(date) }
}

function commitLine(root: string, of: 'all' | 'image'): string {
  // Without a .git of its own, git would answer for a project that has Orlop somewhere below it.
  if (existsSync(join(root, '.git'))) return askGit(root, of === 'all' ? [] : IMAGE_SOURCES) || readHead(root)
  const [all = '', image = all] = [ARCHIVED_COMMIT, join(BUNDLES, PACKED_COMMIT)]
    .flatMap(file => read(join(root, file)).split('\n'))
    .filter(line => LINE.test(line))
  return of === 'all' ? all : image
}

function askGit(root: string, paths: readonly string[]): string {
  // A hook of another repository sets variables that would lead git there.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')))
  const git = (...words: string[]) =>
    execFileSync('git', [...words, '--', ...paths], {
      cwd: root,
      env,
      encoding: 'utf8',
      stdio: 'pipe',
      timeout: GIT_TIMEOUT_MS,
    }).trim()
  try {
    const changes = git('--no-optional-locks', 'status', '--porcelain', '--untracked-files=no')
    // Unlike `git log`, rev-list has no output that a user's settings change.
    const last = git('rev-list', '-1', '--timestamp', 'HEAD')
    return last.replace(/^(\d+) (\w+)$/, `$2${changes === '' ? '' : '-modified'} $1`)
  } catch {
    return '' // git is missing, or refuses the checkout of another user
  }
}

/** Reads HEAD as gitrepository-layout(5) describes it. */
function readHead(root: string): string {
  const own = resolve(root, /^gitdir: (.+)/.exec(read(join(root, '.git')))?.[1] ?? '.git')
  const common = resolve(own, read(join(own, 'commondir')))
  const head = read(join(own, 'HEAD'))
  const ref = /^ref: (.+)/.exec(head)?.[1]
  if (ref === undefined) return head
  const packed = read(join(common, 'packed-refs'))
    .split('\n')
    .find(line => line.endsWith(` ${ref}`))
  return read(join(common, ref)) || (packed?.split(' ')[0] ?? '')
}

function read(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim()
  } catch {
    return ''
  }
}
