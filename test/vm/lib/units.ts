import { readFileSync } from 'node:fs'

/** The unit of the README. */
export const HELLO = readFileSync(new URL('../../../image/examples/hello.service', import.meta.url), 'utf8')
