// Who gets into a closed cluster of three machines, and who does not.

import t from 'tap'
import { STEPS } from './guard.ts'
import { Lab } from './lab.ts'

t.setTimeout(0)
const lab = await Lab.open(t)
await lab.orlop.shown('up')
await lab.untilMeshed([1, 2, 3])

for (const [name, run] of STEPS) t.test(name, t => run(t, lab))
