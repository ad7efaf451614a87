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

/** `publish` replaces sections of docs/numbers.md, and refreshes its headlines and the README's figures. */
export async function publish(sections: Readonly<Record<string, string>>, root = ROOT): Promise<void> {
  const [pagePath, readmePath] = [join(root, 'docs/numbers.md'), join(root, 'README.md')]
  let page = await readFile(pagePath, 'utf8')
  for (const [name, text] of Object.entries(sections)) page = replaceTable(page, text, name)
  await replaceFile(pagePath, withHeadlines(page))
  await replaceFile(readmePath, withFigures(await readFile(readmePath, 'utf8'), page))
  process.stderr.write(`refreshed docs/numbers.md (${Object.keys(sections).join(', ')}) and README.md\n`)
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
