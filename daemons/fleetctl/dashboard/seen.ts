export { type Away, goneAfter, helpersOf, nameOf, nothingSeen, type Seen } from '#lib/troubles/seen.ts'
