// The year's last part: all machines are lost, and so is the owner's computer. The recovery kit brings all back.

import t from 'tap'
import { recovery } from './losses.ts'
import { liveThrough } from './year.ts'

await liveThrough(t, { 'a new cluster is recovered from the kit': recovery })
