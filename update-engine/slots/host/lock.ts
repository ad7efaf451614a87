export { withLock } from '#lib/host/flock.ts'
