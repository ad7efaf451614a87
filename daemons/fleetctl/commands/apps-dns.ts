import { CONSENT_FLAGS } from '#lib/cli/consent.ts'
import type { Command } from '../command.ts'
import { flag, list } from './apps-flags.ts'

export const DNS_COMMAND: Omit<Command, 'run'> = {
  name: 'dns',
  effect: 'changes',
  summary: "Have the routes' DNS records follow the machines that serve, or list them",
  usage: '',
  description: `Each routed host in the token's zones gets the addresses of the machines that serve, with a TTL of 60 s. A machine
leaves them before a restart, and after its death. Wildcard hosts get certificates too. A name that leads elsewhere
stays as it is until --take. Without flags the status is 1 while the provider fails.

fleetctl dns --provider cloudflare        # with the token in CLOUDFLARE_API_TOKEN
fleetctl dns --provider hetzner           # with the token in HCLOUD_TOKEN
fleetctl dns --take shop.example.com      # replaces the addresses of your old server
fleetctl dns --name cluster.example.com   # the target for CNAMEs at any other provider
fleetctl dns`,
  flags: [
    {
      names: ['provider'],
      type: 'string',
      placeholder: 'PROVIDER',
      usage: 'cloudflare or hetzner; --provider= forgets the token, and leaves all records',
    },
    list(
      ['name'],
      'NAME',
      'a name to follow without a route; it replaces all earlier ones, and --name= ends them',
    ),
    list(['take'], 'NAME', "replace this name's foreign addresses, once"),
    list(
      ['address'],
      'MACHINE=ADDRESS',
      "the address of a machine's visitors, if neither the cluster's folder nor fleet has it",
    ),
    flag('json', 'print JSON'),
    ...CONSENT_FLAGS,
  ],
}
