// The year's second part: the apps change while nobody is logged in.

import t from 'tap'
import { badDeploy, deployFromCi, newerImage } from './changes.ts'
import { liveThrough } from './year.ts'

await liveThrough(t, {
  'CI deploys a new image': deployFromCi,
  'a bad deploy rolls back': badDeploy,
  'a newer image of WordPress is installed': newerImage,
})
