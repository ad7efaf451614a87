import { dirname } from 'node:path'
import type { Plugin } from 'esbuild'
import { bundlePage } from '../../../update-engine/server/page/host/bundle.ts'
import { packFiles } from '../../../update-engine/server/page/host/packed.ts'

const BUNDLER = /[/]update-engine[/]server[/]page[/]host[/]bundle\.ts$/

/**
 * `pageInside` embeds the update server's built page in a bundle, in place of the code that builds it, because packed
 * programs have neither esbuild nor the sources.
 *
 * @param inputs receives the page's source files
 */
export function pageInside(inputs: string[]): Plugin {
  return {
    name: 'page',
    setup(build) {
      build.onLoad({ filter: BUNDLER }, async ({ path }) => {
        const page = await bundlePage()
        inputs.push(...page.inputs)
        const contents = [
          `import { unpackFiles } from './packed.ts'`,
          `const packed = '${packFiles(page.files)}'`,
          'export const bundlePage = async () => ({ files: unpackFiles(packed), inputs: [] })',
        ]
        return { contents: contents.join('\n'), resolveDir: dirname(path), loader: 'js' }
      })
    },
  }
}
