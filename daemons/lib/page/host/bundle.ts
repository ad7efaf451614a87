import { readFile } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import type { PageFile } from '../file.ts'

export interface PageBundle {
  files: Map<string, PageFile>
  /**
   * Paths from the repository's root. They are needed because the page must ship with the licences of its libraries.
   */
  inputs: string[]
}

const ROOT = resolve(import.meta.dirname, '../../../..')
const TYPES: Record<string, string> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
}

/**
 * `bundleFolder` makes a page from a folder's `main.ts`, `page.css`, `index.html` and `icon.svg`. The same sources give
 * the same bytes.
 *
 * @throws esbuild's BuildFailure, which has file and line, when a source does not compile
 */
export async function bundleFolder(folder: string): Promise<PageBundle> {
  // esbuild is imported lazily because only the builder has it.
  const { build } = await import('esbuild')
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: [
      { in: join(folder, 'main.ts'), out: 'page' },
      { in: join(folder, 'page.css'), out: 'page' },
    ],
    outdir: '/',
    bundle: true,
    write: false,
    metafile: true,
    format: 'esm',
    target: 'es2023',
    minify: true,
    legalComments: 'none',
    logLevel: 'silent',
  })
  const files = new Map(
    outputFiles.map(({ path, contents }) => [`/${basename(path)}`, fileOf(path, contents)]),
  )
  files.set('/', fileOf('index.html', await readFile(join(folder, 'index.html'))))
  files.set('/icon.svg', fileOf('icon.svg', await readFile(join(folder, 'icon.svg'))))
  return { files, inputs: Object.keys(metafile.inputs) }
}

function fileOf(name: string, bytes: Uint8Array): PageFile {
  return { type: TYPES[name.split('.').at(-1) ?? ''] ?? 'application/octet-stream', bytes }
}
