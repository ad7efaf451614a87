import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { Command } from '../command.ts'

export const MAINTENANCE_COMMAND: Omit<Command, 'run'> = {
  name: 'maintenance',
  effect: 'changes',
  summary: "Answer an app's visitors with a maintenance page, or serve them again",
  usage: 'APP on|off',
  description: `With on, all routes of the app answer 503 with a page, and the command ends when every proxy does so. The services
run on, and published ports stay open. It lasts through deploys and rollbacks, and is a warning after an hour.

fleetctl maintenance shop on
fleetctl maintenance shop on --page back-soon.html
fleetctl maintenance shop off`,
  flags: [
    {
      names: ['page'],
      type: 'string',
      placeholder: 'FILE',
      usage: 'with on: your own page, as HTML of up to 32 kB',
    },
    ...CONSENT_FLAGS,
  ],
}
