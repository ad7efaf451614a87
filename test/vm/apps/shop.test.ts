import t from 'tap'
import { SHOP_STEPS } from './shop.ts'
import { runSteps } from './up.ts'

await runSteps(t, SHOP_STEPS)
