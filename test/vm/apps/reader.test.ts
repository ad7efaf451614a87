import t from 'tap'
import { READER_STEPS } from './reader.ts'
import { runSteps } from './up.ts'

await runSteps(t, READER_STEPS)
