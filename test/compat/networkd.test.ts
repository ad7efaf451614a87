// A network that `ip` has set up is read from the kernel and taken down. Debian's networkd then gets our files, and
// must bring back the same addresses and routes.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import t from 'tap'
import { patience } from '../lib/pace.ts'
import { openOriginals } from './lib/programs.ts'

/** Not root inside, or networkd would change to a user who is not there. All its processes end with the first. */
const PLACE =
  '--user --map-user=1000 --map-group=1000 --keep-caps --net --mount --pid --fork --kill-child --mount-proc'.split(
    ' ',
  )
/** With a read-only /sys, networkd does not wait for udev. */
const MOUNTS = 'mount -t tmpfs tmpfs /run && mount -t sysfs -o ro sysfs /sys'
const canUnshare = spawnSync('unshare', [...PLACE, 'sh', '-c', MOUNTS]).status === 0

t.setTimeout(patience(90_000))
t.test(
  'the same network',
  { skip: canUnshare ? false : 'the system gives no private network and /sys' },
  async t => {
    const tools = await openOriginals()
    const programs = [
      tools.command('usr/lib/systemd/systemd-networkd', []),
      tools.command('usr/sbin/dnsmasq', []),
    ]
    const inside = [
      process.execPath,
      join(import.meta.dirname, 'lib/networkd-inside.ts'),
      JSON.stringify(programs),
    ]
    const { stdout, stderr, status } = spawnSync(
      'unshare',
      [...PLACE, 'sh', '-c', `${MOUNTS} && exec "$@"`, 'sh', ...inside],
      {
        encoding: 'utf8',
        timeout: patience(60_000),
        killSignal: 'SIGKILL',
      },
    )
    t.equal(status, 0, 'the run ends well', { stderr })
    const { network, before, after } = JSON.parse(stdout)
    t.strictSame(network.refusals, [])
    t.equal(network.source, '203.0.113.5')
    t.strictSame(network.keeps, [
      '203.0.113.5/32 via 203.0.113.1',
      '203.0.113.77/32',
      '2001:db8::5/64 via fe80::1',
      '198.51.100.5/26',
      '10.0.0.57/24 by DHCP',
    ])
    t.strictSame(after, before)
    t.notMatch(stderr, /\.network:/, 'networkd objects to no line')
  },
)
