// The program behind the package's `fleetctl`, and behind `orlop fleetctl` and `orlop cluster fleetctl`.

import { runFleetctl } from './verbs.ts'

const form = process.env.ORLOP_RELAYS === 'fleetctl' ? 'relayed' : 'fleetctl'
process.exit(await runFleetctl(form, process.argv.slice(2)))
