// The tests of fleet's commands and API run again here, with the daemons and fleetctl on the v3 API.

import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'

const FILE_MS = patience(120_000)
const FILES = ['api', 'commands', 'fleetctl', 'global', 'templates', 'driver']
const STORES = ['v3', 'original']

t.setTimeout(STORES.length * FILES.length * FILE_MS)

for (const store of STORES) {
  for (const name of FILES) {
    const file = join(import.meta.dirname, `../fleet/${name}.test.ts`)
    const env = {
      ...process.env,
      ORLOP_TEST_FLEET_STORE: store,
      TAP_TIMEOUT: String(Math.ceil(FILE_MS / 1000)),
    }
    t.spawn(process.execPath, [...process.execArgv, file], { env, timeout: FILE_MS }, `${name} on ${store}`)
  }
}
