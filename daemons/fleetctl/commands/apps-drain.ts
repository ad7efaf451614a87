import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { Command } from '../command.ts'
import { flag } from './apps-flags.ts'

export const DRAIN_COMMANDS: readonly Omit<Command, 'run'>[] = [
  {
    name: 'drain',
    effect: 'changes',
    summary: 'Move the work of a machine to the others, and keep it free',
    usage: 'MACHINE',
    description: `Shows what moves and what cannot, and waits for the end. The replacement of an app's instance serves before the
instance stops. Other units stop first. The machine stays drained until you undrain it, also through a restart.
A restart for an update drains by itself. MACHINE is a host name, an address, or the start of an ID.

fleetctl drain core-02
fleetctl drain --dry-run core-02`,
    flags: [
      ...CONSENT_FLAGS,
      flag('no-block', 'do not wait for the end'),
      flag('json', 'print the plan as JSON'),
    ],
  },
  {
    name: 'undrain',
    effect: 'changes',
    summary: 'Let a drained machine take work again',
    usage: 'MACHINE',
    description: `Only a service that has all its instances on one other machine moves one back.

fleetctl undrain core-02`,
    flags: CONSENT_FLAGS,
  },
]
