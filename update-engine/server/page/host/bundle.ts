import { resolve } from 'node:path'
import { bundleFolder, type PageBundle } from '#lib/page/host/bundle.ts'

/** Makes the page from its sources. Where programs are packed, `build/bundle/host/page.ts` replaces this file. */
export async function bundlePage(): Promise<PageBundle> {
  return await bundleFolder(resolve(import.meta.dirname, '..'))
}
