import { mkdir, readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { withFigures, withHeadlines } from './headlines.ts'
import { replaceTable } from './report.ts'

export const ROOT = resolve(import.meta.dirname, '../..')

/** `saveResults` writes bench-results/NAME.json. */
export async function saveResults(bench: string, results: object): Promise<void> {
  await mkdir(join(ROOT, 'bench-results'), { recursive: true })
  await replaceFile(join(ROOT, `bench-results/${bench}.json`), `${JSON.stringify(results, undefined, 2)}\n`)
  process.stderr.write(`wrote bench-results/${bench}.json\n`)
}

/** `publish` replaces sections of docs/measurements.md, and refreshes the headlines in docs/numbers.md and the README. */
export async function publish(sections: Readonly<Record<string, string>>, root = ROOT): Promise<void> {
  const edit = async (path: string, change: (text: string) => string): Promise<string> => {
    const before = await readFile(join(root, path), 'utf8')
    const after = change(before)
    await replaceFile(join(root, path), after)
    process.stderr.write(`${after === before ? 'unchanged:' : 'refreshed'} ${path}\n`)
    return after
  }
  const measurements = await edit('docs/measurements.md', page =>
    Object.entries(sections).reduce((all, [name, text]) => replaceTable(all, text, name), page),
  )
  const numbers = await edit('docs/numbers.md', page => withHeadlines(page, measurements))
  await edit('README.md', readme => withFigures(readme, numbers))
}

/** `runBench` runs a bench and ends the process, whatever it left open. A user's mistake is one line. */
export async function runBench(bench: string, main: () => Promise<void>): Promise<never> {
  try {
    await main()
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) console.error(error)
    else process.stderr.write(`bench:${bench}: ${line}\n`)
    process.exitCode = 1
  }
  process.exit()
}
