// These functional tests, named as in the original, cover machines and unit placement.

import t from 'tap'
import { MACHINES_TESTS } from './machines.ts'
import { testFleet } from './run.ts'
import { PLACING_TESTS, SCHEDULING_TESTS } from './scheduling.ts'

await testFleet(t, { together: [...SCHEDULING_TESTS, ...MACHINES_TESTS], alone: PLACING_TESTS })
