import { dirname } from 'node:path'
import type { Plugin } from 'esbuild'
import { packFiles } from '#lib/page/host/packed.ts'
import { bundlePage as bundleDashboard } from '../../../daemons/fleetctl/dashboard/host/bundle.ts'
import { bundlePage as bundleUpdates } from '../../../update-engine/server/page/host/bundle.ts'

const BUNDLERS = [
  { filter: /[/]update-engine[/]server[/]page[/]host[/]bundle\.ts$/, bundle: bundleUpdates },
  { filter: /[/]fleetctl[/]dashboard[/]host[/]bundle\.ts$/, bundle: bundleDashboard },
]
const DASHBOARD = /[/]fleetctl[/]dashboard[/]host[/]run\.ts$/

/**
 * `pageInside` embeds a program's built page in its bundle, in place of the code that builds it, because packed
 * programs have neither esbuild nor the sources.
 *
 * @param inputs receives the page's source files
 */
export function pageInside(inputs: string[]): Plugin {
  return {
    name: 'page',
    setup(build) {
      for (const { filter, bundle } of BUNDLERS)
        build.onLoad({ filter }, async ({ path }) => {
          const page = await bundle()
          inputs.push(...page.inputs)
          const contents = [
            `import { unpackFiles } from '#lib/page/host/packed.ts'`,
            `const packed = '${packFiles(page.files)}'`,
            'export const bundlePage = async () => ({ files: unpackFiles(packed), inputs: [] })',
          ]
          return { contents: contents.join('\n'), resolveDir: dirname(path), loader: 'js' }
        })
    },
  }
}

/** A machine has no browser, so its fleetctl only says where the dashboard runs, and is smaller for it. */
export const withoutDashboard: Plugin = {
  name: 'no dashboard',
  setup(build) {
    build.onLoad({ filter: DASHBOARD }, ({ path }) => ({
      contents: `export { runDashboard } from '../elsewhere.ts'`,
      resolveDir: dirname(path),
      loader: 'js',
    }))
  },
}
