import { createHash } from 'node:crypto'
import { headerBlock } from '#lib/http/header.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { type PageFile, readPage } from './page.ts'

/** These headers forbid external resources, content injected through machines' reports, and framing by other pages. */
const SAFE = headerBlock([
  [
    'Content-Security-Policy',
    "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
  ],
  ['X-Content-Type-Options', 'nosniff'],
  ['Referrer-Policy', 'no-referrer'],
  ['Cache-Control', 'no-cache'],
])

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
