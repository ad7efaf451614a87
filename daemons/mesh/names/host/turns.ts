export { Turns } from '#lib/turns.ts'
