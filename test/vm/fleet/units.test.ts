// These functional tests, named as in the original, cover units, the client and systemd.

import t from 'tap'
import { CLIENT_TESTS } from './client.ts'
import { testFleet } from './run.ts'
import { SYSTEMD_TESTS } from './systemd.ts'
import { UNIT_TESTS } from './unit.ts'

await testFleet(t, { together: [...CLIENT_TESTS, ...UNIT_TESTS, ...SYSTEMD_TESTS] })
