export type { Clock } from '#lib/time/clock.ts'
