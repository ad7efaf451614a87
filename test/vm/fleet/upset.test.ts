import t from 'tap'
import { testFleet } from './run.ts'
import { UPSET } from './suites.ts'

await testFleet(t, UPSET)
