// Loaded through NODE_OPTIONS, so that a test and every Node process that it starts get the same mistake.

import { appendFileSync } from 'node:fs'
import { plantEverywhere } from '../lib/planted/plant.ts'

const { ORLOP_PLANTED } = process.env
if (ORLOP_PLANTED !== undefined) {
  const { bug, log } = JSON.parse(ORLOP_PLANTED)
  plantEverywhere(bug, file => appendFileSync(log, `${file}\n`))
}
