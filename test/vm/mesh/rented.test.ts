// Three machines in networks as providers rent them out.

import t from 'tap'
import { Lab } from './lab.ts'
import { STEPS } from './rented.ts'

t.setTimeout(0)
const lab = await Lab.restore(t)

for (const [name, run] of STEPS) t.test(name, t => run(t, lab))
