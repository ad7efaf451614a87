export { packFiles, unpackFiles } from '#lib/page/host/packed.ts'
