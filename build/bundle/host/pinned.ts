import { createRequire } from 'node:module'
import { nodePackage, OWN_ARCH } from '#lib/architecture.ts'

const require = createRequire(import.meta.url)

/** What a Node that starts with a clean environment needs of ours: a builder may have brought a library along. */
export function librariesEnvironment(): { LD_LIBRARY_PATH?: string } {
  const { LD_LIBRARY_PATH } = process.env
  return LD_LIBRARY_PATH ? { LD_LIBRARY_PATH } : {}
}

/** This host's Node, from the npm package that package.json pins. */
export function pinnedNode(): { version: string; path: string } {
  const { version } = require(`${nodePackage(OWN_ARCH)}/package.json`) as { version: string }
  return { version, path: require.resolve(`${nodePackage(OWN_ARCH)}/bin/node`) }
}
