import t from 'tap'
import { testFleet } from './run.ts'
import { NODES } from './suites.ts'

await testFleet(t, NODES)
