import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { runCheck } from './checks.ts'
import type { TestFile } from './discover.ts'

/** For fewer files it saves less than it costs. */
const FILES_MIN = 50

/**
 * `precompile` fills Node's compile cache for all test files in one process. Otherwise each file starts the type
 * stripper for itself, which is a third of a unit test's time. A file that does not compile fails later, by itself.
 */
export async function precompile(
  files: readonly TestFile[],
  root: string,
  cache: string,
): Promise<undefined> {
  if (files.length < FILES_MIN) return
  // Node compiles the whole graph, and runs none of it because one import cannot be linked.
  const program = `
    const imports = process.argv.slice(1).map(url => 'import ' + JSON.stringify(url))
    const source = [...imports, 'import { missing } from "node:os"'].join(';')
    await import('data:text/javascript,' + encodeURIComponent(source)).catch(() => {})`
  const urls = files.map(({ path }) => pathToFileURL(join(root, path)).href)
  const node = [
    process.execPath,
    '--disable-warning=ExperimentalWarning',
    '--input-type=module',
    '--eval',
    program,
  ]
  await runCheck(
    { name: 'precompile', command: ['env', `NODE_COMPILE_CACHE=${cache}`, ...node, ...urls] },
    root,
  )
}
