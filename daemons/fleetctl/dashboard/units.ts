export { unitRows, unitTroubles } from '#lib/troubles/units.ts'
