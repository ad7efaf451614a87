import t from 'tap'
import { testFleet } from '../run.ts'
import { onOriginal } from '../stores.ts'
import { PLACING } from '../suites.ts'

await testFleet(t, PLACING, onOriginal)
