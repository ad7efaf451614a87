import { FLEET, HOST, type Listed, V3 } from './listed.ts'

const SUBJECTS: Readonly<Record<string, readonly string[]>> = {
  'build/bundle/host/apart': ['build/bundle'],
  'build/cli/host/health': HOST,
  'build/cluster/host/ssh-keys': ['build/cluster'],
  'build/cluster/host/starter': ['build/cluster'],
  'build/deb/host/fallback': ['build/deb'],
  'build/vm/switch/host/start': HOST,
  'test/etcd/which-api': V3,
  'test/fleet/driver': FLEET,
  'test/fleet/fleetctl': FLEET,
  'test/fleet/global': FLEET,
  'test/fleet/templates': FLEET,
  'test/locksmith/etcd': ['daemons/locksmith'],
  'test/release/waiting': ['update-engine'],
  'test/runner/leftovers': ['test/runner'],
  'test/runner/runner': ['test/runner'],
  'update-engine/server/agent': ['update-engine'],
  'update-engine/server/rollout/simulation': ['update-engine'],
}

/** These take some seconds each, and their code neither deletes data nor opens a port. So `npm test` leaves them out. */
export const SLOW: readonly Listed[] = Object.entries(SUBJECTS).map(([name, of]) => ({
  path: `${name}.test.ts`,
  needs: 'processes',
  tier: 'long',
  seconds: 8,
  of,
}))
