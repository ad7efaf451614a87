// Backups of an app on a data disk, and of one that has data on STATE too, on a real machine.

import t from 'tap'
import { Lab } from './apps/lab.ts'
import { backUp, installBackup, runInOrder } from './backups/steps.ts'
import { keptSingle } from './lib/kept.ts'

const CORE = 'core-01'
const POINTS = 4
/** A kept machine gets no further disk. To mount.ext4, a device of the mapper is as good as one. */
const DISKS = `set -e; mkdir /mnt/data /mnt/plain; truncate -s 700M /var/data.img; truncate -s 100M /var/plain.img
  dmsetup create rented --table "0 1433600 linear $(losetup --find --show /var/data.img) 0"
  mkfs.ext4 -q /dev/mapper/rented; mount /dev/mapper/rented /mnt/data
  mkfs.ext4 -q /var/plain.img; mount /var/plain.img /mnt/plain`

/** It counts as fast as it can, first in /a. So at any one instant /a has as many lines as /b, or one more. */
const counter = (a: string, b: string) =>
  JSON.stringify({
    services: {
      count: {
        image: 'busybox',
        init: true,
        command: `sh -c 'while :; do echo >> /a/lines; echo >> /b/lines; usleep 50000; done'`,
        volumes: [`${a}:/a`, `${b}:/b`],
        deploy: { update_config: { monitor: '1s' } },
      },
    },
  })

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  const { orlop } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  const root = (script: string) => lab.script(CORE, script)
  const freezes = async () =>
    Number(await root(`journalctl -o cat -u orlop-thaw.timer | grep -c ^Started || true`))
  const deploy = async (app: string, a: string, b: string) => {
    await lab.write({ [`${app}/compose.yaml`]: counter(a, b) })
    return await lab.shown('deploy', '--yes', `${app}/compose.yaml`)
  }
  /** It makes backups, and returns how often the app was frozen for them. */
  const isOfOneInstant = async (t, app: string, a: string, b: string, points: number) => {
    const before = await freezes()
    for (let made = 0, last = 0; made < points; made++) {
      await backUp(lab, app)
      const script = `export RESTIC_PASSWORD=$(jq -r '.settings | fromjson | .password' /var/lib/appd/backup/records.json)
        restic -q -r /var/lib/backups/apps/${app} --no-lock restore --tag whole latest --target /run/point >/dev/null
        for path in ${a} ${b}; do wc -l < /run/point/paths$path/lines; done; rm -r /run/point`
      const said = await root(script)
      const [first = 0, second = 0] = said.split('\n').map(Number)
      t.ok(first > last && [0, 1].includes(first - second), `${first} and ${second} lines`, { said })
      last = first
    }
    return (await freezes()) - before
  }
  const pausesNote = /pauses it/

  await runInOrder(t, {
    async 'an app on a data disk is never frozen'(t) {
      await installBackup(lab, [CORE])
      t.equal(await root(DISKS), '')
      // An emulated machine needs many seconds to start a program.
      t.match(await lab.shown('backups', '--pause', '2m'), /^0 /)
      const plan = await deploy('one', '/mnt/data/a', '/mnt/data/b')
      t.match(plan, /^0 /)
      t.notMatch(plan, 'pauses')
      t.equal(await isOfOneInstant(t, 'one', '/mnt/data/a', '/mnt/data/b', 2), 0)
      t.notMatch(await lab.shown('backups', 'one'), pausesNote)
      t.match(await lab.shown('undeploy', '--yes', 'one'), /^0 /)
    },
    async 'an app on STATE and a data disk is frozen for the taking of the snapshots'(t) {
      t.match(
        await deploy('two', '/srv/a', '/mnt/data/c'),
        /^0 .*on core-01, each backup pauses two for a moment, to take snapshots of .* at one instant/s,
      )
      t.ok((await isOfOneInstant(t, 'two', '/srv/a', '/mnt/data/c', POINTS)) >= POINTS)
      t.notMatch(await lab.shown('backups', 'two'), pausesNote, 'no two passes were needed')
      t.match(await lab.shown('undeploy', '--yes', 'two'), /^0 /)
    },
    async 'the plan says that a disk has no snapshot, and two passes serve'(t) {
      t.match(
        await deploy('three', '/mnt/plain/a', '/mnt/data/d'),
        /^0 .*on core-01, each backup pauses three for up to 2m0s, because \/mnt\/plain\/a is not all on/s,
      )
      t.ok((await isOfOneInstant(t, 'three', '/mnt/plain/a', '/mnt/data/d', 2)) >= 2)
      t.match(await lab.shown('backups', 'three'), pausesNote)
      t.equal(
        await root(`{ dmsetup ls; losetup -O REF; ls /var/cache; } | grep -E 'cow|snapshot|stage'
          systemctl --failed --no-legend`),
        '',
      )
    },
  })
})
