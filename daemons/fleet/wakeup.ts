export { Wakeup } from '#lib/time/wakeup.ts'
