export { nearest } from '#lib/text/nearest.ts'
