import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { Command } from '../command.ts'
import { flag } from './apps-flags.ts'

export const LOGIN_COMMANDS: readonly Omit<Command, 'run'>[] = [
  {
    name: 'login',
    effect: 'changes',
    summary: 'Log the cluster in to a registry of images, or list its logins',
    usage: '[REGISTRY]',
    description: `Checks the login at the registry, and stores it in etcd. All machines then pull the images of apps with it.
REGISTRY is Docker Hub by default. On a terminal it asks for the password. Without arguments it lists the logins.

fleetctl login -u anna
fleetctl login registry.example.com -u ci --password-stdin < token
fleetctl login`,
    flags: [
      { names: ['username', 'u'], type: 'string', placeholder: 'USER', usage: 'the user at the registry' },
      flag('password-stdin', 'read the password or token from stdin; needed without a terminal'),
      flag('list', 'list the logins, without their passwords'),
      flag('json', 'list them as JSON'),
      ...CONSENT_FLAGS,
    ],
  },
  {
    name: 'logout',
    effect: 'changes',
    summary: "Remove the cluster's login for a registry",
    usage: '[REGISTRY]',
    description:
      'REGISTRY is Docker Hub by default. Machines keep the images that they have.\n\nfleetctl logout registry.example.com',
    flags: CONSENT_FLAGS,
  },
]
