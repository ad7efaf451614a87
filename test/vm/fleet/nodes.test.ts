// These functional tests, named as in the original, make machines leave and return. The heartbeat TTL is short, since
// they wait for it to expire.

import t from 'tap'
import { TTL_SECONDS } from './lab.ts'
import { NODE_TESTS } from './node.ts'
import { testFleet } from './run.ts'

await testFleet(t, { alone: NODE_TESTS, ttlSeconds: TTL_SECONDS })
