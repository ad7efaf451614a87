export { lockFile } from '#lib/host/flock.ts'
