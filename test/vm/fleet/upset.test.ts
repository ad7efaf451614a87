// These tests disrupt a fleet with new host keys, restarts of the bus and systemd under running units, and clock jumps.

import t from 'tap'
import { HOST_KEY_TESTS } from './client.ts'
import { testFleet } from './run.ts'
import { UPSET_TESTS } from './systemd.ts'

await testFleet(t, { alone: [...HOST_KEY_TESTS, ...UPSET_TESTS] })
