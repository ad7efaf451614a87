export { systemClock } from '#lib/time/host/clock.ts'
