// The tests of fleet's commands and API run again here, with the daemons and fleetctl on the v3 API.

import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'

const FILE_MS = patience(120_000)
const SHARED = ['api', 'commands', 'fleetctl', 'global', 'templates']
/** These parts of the driver's tests stand in for a server of v2, or have no server. */
const NOT_OF_V3 = 'what is wrong with the way there|certificates'
/** The test of the tunnel expects one member. */
const STORES = { v3: NOT_OF_V3, original: `${NOT_OF_V3}|through a tunnel` }

t.setTimeout(Object.keys(STORES).length * (SHARED.length + 1) * FILE_MS)

for (const [store, omitted] of Object.entries(STORES)) {
  for (const name of [...SHARED, 'driver']) {
    const file = join(import.meta.dirname, `../fleet/${name}.test.ts`)
    const env = {
      ...process.env,
      ORLOP_TEST_FLEET_STORE: store,
      TAP_GREP: `/^(?!(${omitted})$)/`,
      TAP_TIMEOUT: String(Math.ceil(FILE_MS / 1000)),
    }
    t.spawn(process.execPath, [...process.execArgv, file], { env, timeout: FILE_MS }, `${name} on ${store}`)
  }
}
