import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'

const LICENCE_FILE = /^(licen[cs]e|copying|notice)/i
const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/

/**
 * `noticesFor` collects the licences of the npm packages that `files` come from, since they must ship with a bundle.
 *
 * @param files paths below `root`; our own files are skipped
 */
export async function noticesFor(files: readonly string[], root: string): Promise<string> {
  const folders = new Set(files.flatMap(file => PACKAGE_FOLDER.exec(file) ?? []))
  const notices = [...folders].sort().map(folder => noticeOf(join(root, folder)))
  return (await Promise.all(notices)).join(`\n${'-'.repeat(80)}\n\n`)
}

async function noticeOf(folder: string): Promise<string> {
  const { name, version, license } = JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'))
  const names = (await readdir(folder)).filter(file => LICENCE_FILE.test(file)).sort()
  const texts = await Promise.all(names.map(file => readFile(join(folder, file), 'utf8')))
  return `${[`${name} ${version}, licence: ${license}`, ...texts.map(text => text.trim())].join('\n\n')}\n`
}
