import { APPS, type Listed } from './listed.ts'

const of = [...APPS, 'daemons/lib/dns/']

/** The tests of DNS that boot no machine. */
export const DNS: readonly Listed[] = [
  { path: 'test/apps/dns-providers.test.ts', needs: 'processes', tier: 'quick', seconds: 7, of },
  { path: 'test/apps/dns-writer.test.ts', needs: 'processes', tier: 'quick', seconds: 15, of },
  { path: 'test/apps/dns.test.ts', needs: 'processes', tier: 'long', seconds: 500, of },
  { path: 'test/apps/dns-real-time.test.ts', needs: 'processes', tier: 'long', seconds: 200, of },
  { path: 'test/apps/dns-recover.test.ts', needs: 'processes', tier: 'long', seconds: 150, of },
]
