import { relayFleetctl } from '../../cluster/host/reach.ts'
import type { Command } from '../command.ts'

export const fleetctlCommand: Command = {
  name: 'fleetctl',
  summary: 'run any command of fleetctl against the virtual machines',
  usage: 'COMMAND [ARGUMENT]...',
  flags: {},
  operands: { min: 0, max: 0 },
  takesRest: true,
  isVerbatim: true,
  examples: [
    ['npm run orlop -- fleetctl list-units', 'lists the units, with those of apps'],
    ['npm run orlop -- fleetctl help', "lists all of fleetctl's commands"],
  ],
  run: (parsed, context) => relayFleetctl(['--local', ...(parsed.rest ?? [])], context.signal),
}
