export { crc32c } from '#lib/crc32c.ts'
