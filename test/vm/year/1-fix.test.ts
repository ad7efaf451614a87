// The year's first part: a security fix of Debian reaches all machines, while nobody is logged in.

import t from 'tap'
import { securityFix } from './changes.ts'
import { liveThrough } from './year.ts'

await liveThrough(t, { 'a security fix is built and rolled out': securityFix })
