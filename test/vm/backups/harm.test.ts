// Nothing automatic does harm, on machines. The cluster is recovered from the backups and the kit of 9600a615.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { startRest } from '../../lib/offsite.ts'
import { layReleased, releasedIsMissing } from '../../lib/released.ts'
import { MACHINES } from '../apps/lab.ts'
import { PublicCluster } from '../apps/public.ts'
import { ROOT, testImage } from '../lib/image.ts'
import { backUp, installBackup, runInOrder, untilBackups } from './steps.ts'

const DATA = '/var/lib/docker/volumes/shop_db/_data'
const busybox = (more: object) => ({
  ...{ image: 'busybox', init: true, command: 'httpd -f -h /tmp' },
  deploy: { update_config: { monitor: '1s' } },
  ...more,
})
const FILES = {
  'shop/compose.yaml': JSON.stringify({
    services: { db: busybox({ volumes: ['db:/data'] }) },
    volumes: { db: {} },
  }),
  'push/compose.yaml': JSON.stringify({ services: { web: busybox({ volumes: ['/etc/push:/etc/push'] }) } }),
  'schema/compose.yaml': JSON.stringify({
    services: {
      migrate: {
        image: 'busybox',
        init: true,
        command: ['sh', '-c', 'for i in $$(seq 11); do echo step $$i; sleep 60; done'],
      },
      web: busybox({ depends_on: { migrate: { condition: 'service_completed_successfully' } } }),
    },
  }),
}

t.setTimeout(0)
await t.test(
  'on one machine of 9600a615, and then three',
  { timeout: 0, skip: releasedIsMissing },
  async t => {
    await using cluster = await PublicCluster.open()
    const { lab } = cluster
    const { orlop } = lab
    const [image, old] = [
      (await testImage({ quick: true })).images.raw,
      await layReleased(join(orlop.home, 'old'), '9600a615'),
    ]
    const oldOrlop = (...words: string[]) =>
      promisify(execFile)(process.execPath, [join(old, 'build/cli/main.ts'), ...words], {
        env: { ...lab.env, ORLOP_OUT: join(old, 'out') },
      })
    const [server, kit] = [await startRest(join(orlop.home, 'offsite')), join(orlop.home, 'shop.kit')]
    t.teardown(() => server.stop())
    await lab.write(FILES)
    const hashOn = async (t, machine: string, folder = DATA) => {
      const [hash] = (
        await lab.script(machine, `cd ${folder} && ls -A | grep -q . && sha256sum * | sha256sum`)
      ).split(' ')
      t.comment(`${machine}:${folder}: ${hash}`)
      t.match(hash, /^[0-9a-f]{64}$/)
      return hash
    }
    let hash: string

    await runInOrder(t, {
      async 'the release makes backups and a kit, and its machine is destroyed'(t) {
        cluster.alive = ['core-01']
        await cluster.boot(JSON.parse((await oldOrlop('build', '--quick', '--json')).stdout).images.raw)
        await oldOrlop('extension', 'install', 'backup')
        lab.checkout = old
        await lab.untilListed(cluster.alive)
        t.match(await lab.shown('deploy', '--yes', 'shop/compose.yaml'), /^0 /)
        await lab.script('core-01', `head -c 3000000 /dev/urandom > ${DATA}/picture; echo old > ${DATA}/rows`)
        hash = await hashOn(t, 'core-01')
        t.match(
          await lab.shown(
            'backups',
            '--to',
            `rest:http://${HOST_FROM_GUEST}:${server.port}/shop`,
            '--kit',
            kit,
          ),
          /^0 /,
        )
        t.match(await lab.shown('backup', 'shop'), /^0 .*is off-site/s)
        await untilBackups(lab, 'shop', "the cluster's keys", (_, { cluster }) => cluster.offsite)
        lab.checkout = ROOT
        await orlop.shown('destroy', '--force')
      },
      async 'a new cluster recovers from them'(t) {
        cluster.alive = MACHINES
        await cluster.boot(image)
        await installBackup(lab, MACHINES)
        t.match(await orlop.said('core-01', 'meshctl --version'), /of Orlop \d+\.\d+\.\d+ \(commit \w+/)
        t.match(
          await lab.shown('recover', '--yes', '--home', 'shop=core-02', kit),
          /^0 .*shop runs revision 1\n/s,
        )
        t.equal(await hashOn(t, 'core-02'), hash)
        t.match(await lab.shown('deploy', '--yes', '--no-block', 'schema/compose.yaml'), /^0 /)
      },
      async 'a folder below /etc is backed up without a pause, and moves along'(t) {
        await lab.script(
          'core-01',
          'mkdir /etc/push; echo "auth-default-access: deny-all" > /etc/push/server.yml',
        )
        const before = await hashOn(t, 'core-01', '/etc/push')
        t.match(await lab.shown('deploy', '--yes', '--home', 'core-01', 'push/compose.yaml'), /^0 /)
        await backUp(lab, 'push')
        t.notMatch(await lab.shown('backups', 'push'), /pauses/)
        t.match(await lab.shown('move', '--yes', 'push', 'core-03'), /^0 /)
        t.equal(await hashOn(t, 'core-03', '/etc/push'), before)
      },
      async 'a migration of eleven minutes is not ended'(t) {
        let shown = ''
        for (let phase = 'rolling'; ['preparing', 'rolling', 'watching'].includes(phase);) {
          const last = await lab.said('apps', 'schema')
          if (/running for 10 minutes/.test(last)) shown = last
          ;({ phase } = JSON.parse(await lab.said('apps', '--json', 'schema')))
        }
        t.comment(shown)
        t.match(await lab.shown('apps', 'schema'), /^0 .*running/s)
        t.match(JSON.parse(await lab.said('apps', '--json', 'schema')), { phase: 'running', good: 1 })
        t.match(await lab.said('logs', 'schema', 'migrate'), 'step 11')
      },
      async 'with the home dead and the local copy damaged, one restore brings the app back'(t) {
        await lab.said('backups', 'shop', '--on', 'core-03', '--every', '168h')
        await lab.script('core-02', `echo new > ${DATA}/rows`)
        hash = await hashOn(t, 'core-02')
        t.match(await lab.shown('backup', 'shop'), /^0 .*is on core-03 and off-site/s)
        const packs = 'find /var/lib/backups/apps/shop/data -type f -size +1M'
        const flip = `for pack in $(${packs}); do printf four | dd of=$pack bs=1 seek=5000 conv=notrunc status=none; echo flipped; done`
        t.match(await lab.script('core-03', flip), /^flipped/)
        await cluster.kill('core-02')
        await lab.untilListed(cluster.alive)
        t.match(
          await lab.shown('restore', '--yes', 'shop'),
          /^0 .*on core-03.*core-02 is unreachable.*shop runs revision 1\n/s,
        )
        t.equal(await hashOn(t, 'core-03'), hash)
        t.match(
          await lab.script('core-03', 'journalctl -u appd -o cat'),
          /shop: backup \d+ at core-03: .*picture is damaged/,
        )
      },
      async 'the damaged copy is healed from off-site'(t) {
        await untilBackups(lab, 'shop', 'the check', ({ problems }) => problems.damage)
        t.match(await lab.shown('backups', 'shop'), /a check found damage at core-03/)
      },
    })
  },
)
