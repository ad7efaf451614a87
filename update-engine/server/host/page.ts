import type { PageFile } from '#lib/page/file.ts'
import { bundlePage } from '../page/host/bundle.ts'

export type { PageFile }

/**
 * The page of the update server, by path: `/`, `/page.js` and so on. Programs that are packed have it in them; in a
 * checkout it is made now.
 */
export async function readPage(): Promise<ReadonlyMap<string, PageFile>> {
  return (await bundlePage()).files
}
