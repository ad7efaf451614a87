import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { BUNDLES } from '../../place.ts'
import type { Command } from '../command.ts'

/** The file in the npm package's bundles that names the commit from which it was packed. */
export const PACKED_COMMIT = 'commit.txt'
/** `git archive` writes the commit into this file: see .gitattributes beside it. */
const ARCHIVED_COMMIT = 'build/cli/commit.txt'
const COMMIT = /^[0-9a-f]{40,64}(-modified)?$/
const GIT_TIMEOUT_MS = 5000
const SHORT_LENGTH = 12

export const versionCommand: Command = {
  name: 'version',
  summary: 'print the version of Orlop and its commit',
  usage: '[--json]',
  flags: { json: { type: 'boolean', help: 'print the version and the full commit as JSON' } },
  operands: { min: 0, max: 0 },
  examples: [['npm run orlop -- version', 'the same as --version and -v; include it in bug reports']],
  async run(parsed, { root, print }) {
    const { version }: { version: string } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    const [commit, modified] = findCommit(root)?.split('-') ?? []
    const isModified = modified !== undefined
    const short = `commit ${commit?.slice(0, SHORT_LENGTH) ?? 'unknown'}${isModified ? ', modified' : ''}`
    print(
      parsed.set('json')
        ? JSON.stringify({ version, commit: commit ?? null, isModified })
        : `orlop ${version} (${short})`,
    )
    return 0
  },
}

/** The commit of a checkout, a source archive or the npm package, with `-modified` when tracked files differ. */
export function findCommit(root: string): string | undefined {
  const valid = (text: string) => (COMMIT.test(text) ? text : undefined)
  // Without a .git of its own, git would answer for a project that has Orlop somewhere below it.
  if (existsSync(join(root, '.git'))) return valid(askGit(root)) ?? valid(readHead(root))
  return valid(read(join(root, ARCHIVED_COMMIT))) ?? valid(read(join(root, BUNDLES, PACKED_COMMIT)))
}

function askGit(root: string): string {
  // A hook of another repository sets variables that would lead git there.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')))
  const git = (...words: string[]) =>
    execFileSync('git', words, {
      cwd: root,
      env,
      encoding: 'utf8',
      stdio: 'pipe',
      timeout: GIT_TIMEOUT_MS,
    }).trim()
  try {
    const changes = git('--no-optional-locks', 'status', '--porcelain', '--untracked-files=no')
    return `${git('rev-parse', 'HEAD')}${changes === '' ? '' : '-modified'}`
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
