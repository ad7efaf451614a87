// The year's second part: the apps change while nobody is logged in, their machine dies, and the owner replaces it.

import t from 'tap'
import { badDeploy, deployFromCi, newerImage } from './changes.ts'
import { deathOfHome, replacement } from './losses.ts'
import { liveThrough } from './year.ts'

await liveThrough(t, {
  'CI deploys a new image': deployFromCi,
  'a bad deploy rolls back': badDeploy,
  'a newer image of WordPress is installed': newerImage,
  'the home dies, and both apps fail over': deathOfHome,
  'the dead machine is replaced': replacement,
})
