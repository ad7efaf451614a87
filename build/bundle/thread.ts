import { dirname, join } from 'node:path'
import type { Plugin } from 'esbuild'

const PROGRAM = /[/]update-engine[/]server[/]host[/]thread[/]program\.ts$/

/**
 * `threadInside` embeds the program of the update server's writer thread in a bundle as a string, because packed
 * programs have no file that a thread could run.
 */
export function threadInside(): Plugin {
  return {
    name: 'thread',
    setup({ onLoad, esbuild }) {
      onLoad({ filter: PROGRAM }, async ({ path }) => {
        const { outputFiles } = await esbuild.build({
          entryPoints: [join(dirname(path), 'main.ts')],
          bundle: true,
          write: false,
          platform: 'node',
          format: 'cjs',
          target: 'node26',
          minify: true,
          keepNames: true,
          legalComments: 'none',
          logLevel: 'silent',
        })
        return { contents: `export const program = ${JSON.stringify(outputFiles[0]!.text)}`, loader: 'js' }
      })
    },
  }
}
