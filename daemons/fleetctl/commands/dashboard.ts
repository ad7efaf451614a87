import type { Command } from '../command.ts'
import { Failure } from '../io.ts'

/** Its code is loaded only when it runs. */
export const DASHBOARD_COMMAND: Command = {
  name: 'dashboard',
  effect: 'reads',
  summary: 'Show the cluster on one page, in your browser',
  usage: '',
  description: `Prints an address, and serves the page there until Ctrl-C. The page says that all is well, or what is not
and why. It lists apps, units and machines, and follows the journal of any unit. It changes nothing.

Run it on your own computer: the page is on 127.0.0.1, and the cluster is reached by SSH.
The address ends in a secret that is new at each start. Whoever has it on this computer can read all journals.

fleetctl --tunnel 203.0.113.7 dashboard
fleetctl dashboard --port 8080          # with FLEETCTL_TUNNEL set`,
  flags: [{ names: ['port'], type: 'uint', default: '0', usage: 'port on 127.0.0.1; 0 takes a free one' }],
  async run(context) {
    if (context.io.runDashboard === undefined) throw new Failure('dashboard is not available here')
    return await context.io.runDashboard(context)
  },
}
