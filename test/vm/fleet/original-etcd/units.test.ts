import t from 'tap'
import { testFleet } from '../run.ts'
import { onOriginal } from '../stores.ts'
import { UNITS } from '../suites.ts'

await testFleet(t, UNITS, onOriginal)
