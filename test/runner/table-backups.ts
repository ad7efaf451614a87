import { APPS, type Listed } from './listed.ts'

/** The long proofs of backups that boot no machine, and the tests of PostgreSQL's log. */
export const BACKUPS: readonly Listed[] = [
  ...Object.entries({
    'sim-long': 500,
    offsite: 170,
    recover: 120,
    probe: 40,
    'break-in': 150,
    versions: 250,
    trouble: 300,
    'no-snapshot': 50,
    kills: 300,
  }).map(
    ([name, seconds]): Listed => ({
      path: `test/apps/backup-${name}.test.ts`,
      needs: 'processes',
      tier: 'long',
      seconds,
      of: APPS,
    }),
  ),
  { path: 'test/apps/follow/wal.test.ts', needs: 'processes', tier: 'quick', seconds: 4, of: APPS },
  { path: 'test/apps/follow/follower.test.ts', needs: 'processes', tier: 'quick', seconds: 10, of: APPS },
  { path: 'test/apps/follow/kills.test.ts', needs: 'processes', tier: 'long', seconds: 900, of: APPS },
  { path: 'test/apps/follow/', needs: 'processes', tier: 'long', seconds: 300, of: APPS },
]
