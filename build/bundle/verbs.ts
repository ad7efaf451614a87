// The verbs of apps are typed all day, and most of their time is spent on loading code.

import { join } from 'node:path'
import type { Plugin } from 'esbuild'
import { root } from '../place.ts'

/** `VERBS_ENTRY` is the entry point of the verbs' own bundle. */
export const VERBS_ENTRY = { verbs: 'build/cli/host/verbs.ts' }

/**
 * `verbsApart` leaves the verbs to their own bundle. Code that they shared with all other programs would be split
 * into some seventy files, and Node resolves and links each by itself.
 */
export function verbsApart(): Plugin {
  return {
    name: 'verbs',
    setup({ onResolve }) {
      onResolve({ filter: /[/]verbs\.ts$/ }, ({ resolveDir, path }) =>
        join(resolveDir, path) === join(root, VERBS_ENTRY.verbs)
          ? { path: './verbs.js', external: true }
          : undefined,
      )
    },
  }
}

/** `httpWithoutFetch` requires node:http. An import reads its getter `WebSocket`, and that loads all of undici. */
export function httpWithoutFetch(): Plugin {
  return {
    name: 'http',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^node:http$/ }, () => ({ path: 'http', namespace: 'builtin' }))
      onLoad({ filter: /^http$/, namespace: 'builtin' }, () => ({
        contents: "module.exports = process.getBuiltinModule('node:http')",
      }))
    },
  }
}
