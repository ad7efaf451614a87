export { namesIn, readIfThere } from '#lib/host/files.ts'
