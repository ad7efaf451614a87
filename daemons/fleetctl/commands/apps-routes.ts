import type { FlagSpec } from '#lib/cli/flags.ts'
import { flag, list } from './apps-flags.ts'

/** The flags of `deploy` that concern the proxy. */
export const ROUTE_FLAGS: readonly FlagSpec[] = [
  list(
    ['route'],
    'HOST=SERVICE',
    'HTTPS for a service, as [http://]HOST[/PATH]=[h2c://|https://]SERVICE[:PORT]; remembered until HOST=',
  ),
  list(
    ['certificate'],
    'HOST=FILE',
    'your own chain and key in PEM, in one file or as CHAIN,KEY; remembered until HOST=',
  ),
  {
    names: ['acme'],
    type: 'string',
    placeholder: 'URL',
    usage: "a CA in place of Let's Encrypt; remembered until --acme=",
  },
  list(
    ['trusted-proxy'],
    'NETWORK',
    'the proxies in front whose X-Forwarded-For is believed; remembered until --trusted-proxy=',
  ),
  flag('access-log', 'log every request for fleetctl logs APP; remembered until --access-log=false'),
]
