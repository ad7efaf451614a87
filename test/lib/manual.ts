import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

const DOCS = resolve(import.meta.dirname, '../../docs')
/** `COMMAND` matches the lines of an example that are commands. */
const COMMAND = /^(?:npm|npx|sudo|vagrant|ssh|VBoxManage|genisoimage) /

/** `commandsOf` gives the commands in the examples of a page of the manual, as their reader types them. */
export function commandsOf(page: string): string[] {
  return readFileSync(join(DOCS, page), 'utf8')
    .split('\n')
    .filter(line => line.startsWith('    '))
    .map(line => line.trim().replace(/ {2,}#.*$/, ''))
    .filter(line => COMMAND.test(line))
}

/** `promptedOf` gives the commands of a page that follow a `$`, each on one line. */
function promptedOf(page: string): string[] {
  const text = readFileSync(join(DOCS, page), 'utf8').replaceAll(/ \\\n +/g, ' ')
  return text.match(/(?<=^ *\$ ).*/gm) ?? []
}

/**
 * `typed` gives the one command of a page that begins so, or is just that. A test that runs it runs what the page says;
 * test/tidy/manual.test.ts finds the commands that no test asks for.
 *
 * @throws Error when the page has none or several
 */
export function typed(page: string, beginning: string): string {
  const found = [...new Set([...commandsOf(page), ...promptedOf(page)])].filter(line =>
    line.startsWith(beginning),
  )
  const [only] = found.includes(beginning) ? [beginning] : found
  if (only !== undefined && (found.length === 1 || only === beginning)) return only
  throw new Error(`docs/${page} has ${found.length} commands that begin with '${beginning}'`)
}
