import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Changes } from './choose.ts'

const COMMITS_MAX = 50
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024
/** No path has it. */
const MARK = '\u0001'

/** `recentChanges` returns the paths of the last commits and the count of all. Both are empty without a history. */
export async function recentChanges(root: string): Promise<{ changes: Changes; count: number }> {
  const git = async (...words: string[]): Promise<string> => {
    const { stdout } = await promisify(execFile)('git', ['-C', root, ...words], {
      maxBuffer: OUTPUT_BYTES_MAX,
    })
    return stdout
  }
  try {
    const log = await git('log', `-${COMMITS_MAX}`, '--no-merges', `--format=format:${MARK}`, '--name-only')
    const changes = log.split(MARK).slice(1)
    const count = Number(await git('rev-list', '--count', 'HEAD'))
    return { changes: changes.map(text => text.split('\n').filter(path => path !== '')), count }
  } catch {
    // No git, or no repository: a copy of the files alone can be tested too.
    return { changes: [], count: 0 }
  }
}
