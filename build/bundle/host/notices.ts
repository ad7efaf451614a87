import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'

const LICENCE_FILE = /^(licen[cs]e|copying|notice)/i
/** `COPYRIGHT_HEAD` matches the comment lines with which a source file begins, if they claim a copyright. */
const COPYRIGHT_HEAD = /^\/\/ Copyright.*\n(?:\/\/.*\n)*/
const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/

/** An npm package of which a bundle holds code. */
export interface Library {
  name: string
  version: string
  /** An SPDX expression. */
  licence: string
  /** The contents of its licence files; if it has none, the notices at the top of its bundled files. */
  texts: string[]
}

/**
 * `noticesFor` collects the licences of the npm packages that `files` come from, since they must ship with a bundle.
 *
 * @param files paths below `root`; our own files are skipped
 */
export async function noticesFor(files: readonly string[], root: string): Promise<string> {
  const notices = (await librariesOf(files, root)).map(
    ({ name, version, licence, texts }) =>
      `${[`${name} ${version}, licence: ${licence}`, ...texts].join('\n\n')}\n`,
  )
  return notices.join(`\n${'-'.repeat(80)}\n\n`)
}

/** `librariesOf` returns the npm packages that `files`, paths below `root`, come from. */
export async function librariesOf(files: readonly string[], root: string): Promise<Library[]> {
  const folders = new Set(files.flatMap(file => PACKAGE_FOLDER.exec(file) ?? []))
  const own = (folder: string): string[] =>
    files.filter(file => PACKAGE_FOLDER.exec(file)?.[0] === folder).map(file => join(root, file))
  return await Promise.all([...folders].sort().map(folder => libraryIn(join(root, folder), own(folder))))
}

async function libraryIn(folder: string, bundled: readonly string[]): Promise<Library> {
  const { name, version, license } = JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'))
  const names = (await readdir(folder)).filter(file => LICENCE_FILE.test(file)).sort()
  const files = await Promise.all(names.map(file => readFile(join(folder, file), 'utf8')))
  const texts = files.length > 0 ? files : await headsOf(bundled)
  return { name, version, licence: license, texts: texts.map(text => text.trim()) }
}

async function headsOf(paths: readonly string[]): Promise<string[]> {
  const sources = await Promise.all(paths.map(path => readFile(path, 'utf8')))
  const heads = sources.flatMap(source => COPYRIGHT_HEAD.exec(source) ?? [])
  return [...new Set(heads.map(head => head.replaceAll(/^\/\/ ?/gm, '')))].sort()
}
