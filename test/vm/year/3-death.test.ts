// The year's third part: the machine with all data dies while nobody is logged in, and the owner later replaces it.

import t from 'tap'
import { deathOfHome, replacement } from './losses.ts'
import { liveThrough } from './year.ts'

await liveThrough(t, {
  'the home dies, and both apps fail over': deathOfHome,
  'the dead machine is replaced': replacement,
})
