// Debian's python3-etcd3, which stands on gRPC's library in C, against a follower of three members.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { hasModules, PYTHON } from './lib/debian.ts'
import { Stage, secureUrlOf, TIMEOUT_MS } from './lib/stage.ts'

const SCRIPT = join(import.meta.dirname, 'lib/scenes.py')

/** The scenes of the script, in the order in which they run, and what each sees of the original. */
const SCENES = {
  keys: {
    newestFirst: ['aa', 'cc', 'bb'],
    sentWithGzip: true,
    tooLarge: 'INVALID_ARGUMENT etcdserver: request is too large',
    deleted: 3,
  },
  transaction: {
    created: [true, false],
    swapped: [
      [true, 'b'],
      [false, 'b'],
    ],
    twice: 'INVALID_ARGUMENT etcdserver: duplicate key given in txn request',
  },
  watch: {
    live: [
      ['PutEvent', 'watch/a', '', '1'],
      ['PutEvent', 'watch/a', '1', '2'],
      ['DeleteEvent', 'watch/a', '2', ''],
    ],
    past: [
      ['PutEvent', 'watch/a', '', '2'],
      ['DeleteEvent', 'watch/a', '', ''],
    ],
    compacted: [['RevisionCompactedError']],
  },
  lease: {
    granted: 600,
    keys: ['lease/long'],
    renewed: 600,
    expired: ['DeleteEvent', 'lease/short', '', ''],
    gone: [-1, 0],
    revoked: ['DeleteEvent', 'lease/long', '', ''],
  },
  lock: [true, false, true, true, false],
  election: {
    empty: 'UNKNOWN election: no leader',
    observed: ['first', 'still first', 'second'],
    secondWaited: true,
    deposed: 'UNKNOWN election: not leader',
  },
  maintenance: { members: ['m0', 'm1', 'm2'], leaderIsMember: true, alarms: [], snapshotEndsWithHash: true },
  password: {
    own: [['PutEvent', 'app/key', '', '1']],
    foreign: 'PERMISSION_DENIED etcdserver: permission denied',
    nobody: 'INVALID_ARGUMENT etcdserver: user name is empty',
    wrong: 'INVALID_ARGUMENT etcdserver: authentication failed, invalid user ID or password',
  },
}

const skip = !hasModules('etcd3') && "needs Debian's package python3-etcd3"

t.setTimeout(0)

t.test('python3-etcd3', { skip }, async t => {
  const stage = await Stage.open(t, 3)
  const follower = (await stage.roles()).followers[0]!
  const server = JSON.stringify({ plain: follower.clientUrl, secure: secureUrlOf(follower), ...stage.tls })
  for (const [scene, expected] of Object.entries(SCENES))
    await t.test(scene, async t => {
      // Without an environment, gRPC finds no proxy to send its calls to.
      const options = { env: {}, timeout: 2 * TIMEOUT_MS }
      const { stdout } = await promisify(execFile)(PYTHON, [SCRIPT, scene, server], options)
      t.strictSame(JSON.parse(stdout), expected)
    })
  t.strictSame(stage.accidents, [])
})
