import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { Command } from '../command.ts'
import { flag, list } from './apps-flags.ts'

export const ALERT_COMMANDS: readonly Omit<Command, 'run'>[] = [
  {
    name: 'alerts',
    effect: 'changes',
    summary: 'Have the cluster send word of its troubles, or list those that are open',
    usage: '',
    description: `The cluster sends a message when a trouble of the dashboard has lasted 2 minutes, or 10 for a warning, and when it
is over. A dead cluster sends nothing: --ping names a service that tells you when its requests stop.
New URLs get a test first, and if one fails nothing is stored. Without flags the status is 1 if a trouble is open.

fleetctl alerts --to https://ntfy.example.com/shop --name shop     # plain text, for ntfy
fleetctl alerts --to slack+https://hooks.slack.com/services/ID     # also Mattermost
fleetctl alerts --to json+https://USER:PASSWORD@example.com/hook   # for your own program
fleetctl alerts --ping https://checks.example.com/ID               # a GET each minute
fleetctl alerts --mute 2h
fleetctl alerts`,
    flags: [
      list(['to'], 'URL', 'where messages go; it replaces all earlier URLs, and --to= ends them'),
      {
        names: ['ping'],
        type: 'string',
        placeholder: 'URL',
        usage: 'gets a GET each minute while alerts work; --ping= ends it',
      },
      { names: ['name'], type: 'string', placeholder: 'NAME', usage: "the cluster's name in messages" },
      flag('test', 'send a test to each URL'),
      {
        names: ['mute'],
        type: 'string',
        placeholder: 'TIME',
        usage: 'send nothing for this long, such as 2h; 0 ends it',
      },
      flag('json', 'print JSON'),
      ...CONSENT_FLAGS,
    ],
  },
]
