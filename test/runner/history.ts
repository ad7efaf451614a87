import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Changes } from './choose.ts'

const COMMITS_MAX = 50
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024
/** No path has it. */
const MARK = '\u0001'

/** `recentChanges` returns the paths of the last commits and the count of all. Both are empty without a history. */
export async function recentChanges(root: string): Promise<{ changes: Changes; count: number }> {
  try {
    const log = await git(
      root,
      'log',
      `-${COMMITS_MAX}`,
      '--no-merges',
      `--format=format:${MARK}`,
      '--name-only',
    )
    const changes = log.split(MARK).slice(1)
    const count = Number(await git(root, 'rev-list', '--count', 'HEAD'))
    return { changes: changes.map(text => text.split('\n').filter(path => path !== '')), count }
  } catch {
    // No git, or no repository: a copy of the files alone can be tested too.
    return { changes: [], count: 0 }
  }
}

/** `cleanCommit` names the commit that is checked out, unless a file other than those in `except` differs from it. */
export async function cleanCommit(root: string, ...except: string[]): Promise<string | undefined> {
  try {
    const changes = await git(
      root,
      'status',
      '--porcelain',
      '--untracked-files=normal',
      '--',
      '.',
      ...except.map(path => `:!${path}`),
    )
    return changes === '' ? (await git(root, 'rev-parse', '--short=8', 'HEAD')).trim() : undefined
  } catch {
    // No git, or no repository.
    return undefined
  }
}

async function git(root: string, ...words: string[]): Promise<string> {
  return (await promisify(execFile)('git', ['-C', root, ...words], { maxBuffer: OUTPUT_BYTES_MAX })).stdout
}
