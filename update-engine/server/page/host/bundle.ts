import { readFile } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import type { PageFile } from '../../host/page.ts'

export interface PageBundle {
  files: Map<string, PageFile>
  /**
   * Paths from the repository's root. They are needed because the page must ship with the licences of its libraries.
   */
  inputs: string[]
}

const FOLDER = resolve(import.meta.dirname, '..')
const ROOT = resolve(FOLDER, '../../..')
const TYPES: Record<string, string> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  svg: 'image/svg+xml',
}

/**
 * Makes the page from its sources; the same sources give the same bytes. Where programs are packed,
 * `build/bundle/host/page.ts` puts its result in place of this file.
 *
 * @throws esbuild's BuildFailure, which has file and line, when a source does not compile
 */
export async function bundlePage(): Promise<PageBundle> {
  // esbuild is imported lazily because only the builder has it.
  const { build } = await import('esbuild')
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: [
      { in: join(FOLDER, 'main.ts'), out: 'page' },
      { in: join(FOLDER, 'page.css'), out: 'page' },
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
  files.set('/', fileOf('index.html', await readFile(join(FOLDER, 'index.html'))))
  files.set('/icon.svg', fileOf('icon.svg', await readFile(join(FOLDER, 'icon.svg'))))
  return { files, inputs: Object.keys(metafile.inputs) }
}

function fileOf(name: string, bytes: Uint8Array): PageFile {
  return { type: TYPES[name.split('.').at(-1) ?? ''] ?? 'application/octet-stream', bytes }
}
