// Who gets into a closed cluster of three machines, and who does not.

import t from 'tap'
import { STEPS } from './guard.ts'
import { Lab } from './lab.ts'

t.setTimeout(0)
const lab = await Lab.restore(t)

for (const [name, run] of STEPS) t.test(name, t => run(t, lab))
