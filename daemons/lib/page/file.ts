export interface PageFile {
  type: string
  bytes: Uint8Array
}

/** These headers forbid external resources, content injected through machines' reports, and framing by other pages. */
export const PAGE_HEADERS: readonly [name: string, value: string][] = [
  [
    'Content-Security-Policy',
    "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
  ],
  ['X-Content-Type-Options', 'nosniff'],
  ['Referrer-Policy', 'no-referrer'],
]
