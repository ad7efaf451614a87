import t from 'tap'
import { testFleet } from '../run.ts'
import { onOriginal } from '../stores.ts'
import { NODES } from '../suites.ts'

await testFleet(t, NODES, onOriginal)
