import { readFileSync } from 'node:fs'

/** The sample unit. */
export const HELLO = readFileSync(new URL('../../../image/examples/hello.service', import.meta.url), 'utf8')
