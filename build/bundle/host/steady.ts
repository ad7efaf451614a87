import { readFile } from 'node:fs/promises'
import type { Plugin } from 'esbuild'

/** Modules start at multiples of `STEP_BYTES`, so most changes of a line or two do not move later modules. */
const STEP_BYTES = 512
/** The bundler keeps comments that start with an exclamation mark. */
const MARK = '/*! end of module */'
const SOURCE = /\.ts$/

/**
 * Marks where each module of ours ends in the bundle, for `steadyBundle`. It comes after plugins that load files of
 * their own.
 */
export const markModules: Plugin = {
  name: 'modules',
  setup(build) {
    build.onLoad({ filter: SOURCE }, async ({ path }) => {
      const text = await readFile(path, 'utf8')
      return { contents: `${text}\n${MARK}\nexport {}\n`, loader: 'ts' }
    })
  },
}

/**
 * `steadyBundle` replaces the marks with padding, so that a change in one module does not move the others. The image is
 * compressed and fetched in pieces, and an update does not fetch bytes that stay in place.
 */
export function steadyBundle(bundle: Uint8Array): Uint8Array {
  // latin1 has one character per byte, so string lengths equal lengths in the file.
  const parts = Buffer.from(bundle).toString('latin1').split(MARK)
  let text = ''
  for (const part of parts) text += part + ' '.repeat(-(text.length + part.length) & (STEP_BYTES - 1))
  return Buffer.from(text, 'latin1')
}
