// Containers of three machines reach and find one another, also while etcd and meshd are gone.

import t from 'tap'
import { Lab } from './lab.ts'
import { STEPS } from './network.ts'

t.setTimeout(0)
const lab = await Lab.restore(t)

for (const [name, run] of STEPS) t.test(name, t => run(t, lab))
