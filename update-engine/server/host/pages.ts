import { createHash } from 'node:crypto'
import { headerBlock } from '#lib/http/header.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { PAGE_HEADERS } from '#lib/page/file.ts'
import { type PageFile, readPage } from './page.ts'

const SAFE = headerBlock([...PAGE_HEADERS, ['Cache-Control', 'no-cache']])

/** `Pages` serves the page's files, which it builds on the first request. */
export class Pages {
  #files: Promise<ReadonlyMap<string, PageFile>> | undefined

  /** Serves the requested file if it exists, and returns whether it did. */
  async answer(request: Request, response: Response): Promise<boolean> {
    this.#files ??= readPage().catch((error: unknown) => {
      this.#files = undefined // The next request tries again.
      throw error
    })
    const file = (await this.#files).get(request.path)
    if (file === undefined) return false
    const tag = `"${createHash('sha256').update(file.bytes).digest('base64url')}"`
    const headers = SAFE + headerBlock([['ETag', tag]])
    if (request.header('if-none-match') === tag) response.end(304, headers)
    else response.end(200, headers + headerBlock([['Content-Type', file.type]]), file.bytes)
    return true
  }
}
