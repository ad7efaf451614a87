// Who gets into a closed cluster of three machines, and who does not.

import t from 'tap'
import { testImage } from '../lib/image.ts'
import { keptCluster } from '../lib/kept.ts'
import { STEPS } from './guard.ts'
import { Lab } from './lab.ts'

t.setTimeout(0)
const { orlop, laboratory } = await keptCluster(t)
const lab = new Lab(orlop, laboratory, (await testImage()).images.raw)
t.teardown(() => lab.close())
await lab.untilMeshed([1, 2, 3])

for (const [name, run] of STEPS) t.test(name, t => run(t, lab))
