// Three machines: what freezes the home of an app that fails over, and what moves nothing.

import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { Lab, MACHINES } from '../apps/lab.ts'
import { machineFolder } from '../lib/guest.ts'
import { keptCluster } from '../lib/kept.ts'
import { Releases } from '../lib/releases.ts'
import { installBackup, runInOrder, untilBackups } from './steps.ts'

const [HOME, BACKUP, NEXT] = ['core-02', 'core-03', '0.2.0']
/** Longer than the lease and the wait together. What is to be shown is that nothing happens, so time must pass. */
const BEYOND_WAIT_MS = 220_000
const FREEZE_MS_MAX = 150_000

/** The service notes each second at which it runs, by the machine's real-time clock, which a pause does not stop. */
const TICKING = JSON.stringify({
  services: {
    db: {
      image: 'busybox',
      init: true,
      command: ['sh', '-c', 'while sleep 1; do cat /sys/class/rtc/rtc0/since_epoch >> /data/ticks; done'],
      volumes: ['db:/data'],
      deploy: { update_config: { monitor: '1s' } },
    },
  },
  volumes: { db: {} },
})

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  // The release is built while the processors are free.
  const releases = await Releases.open(join(await machineFolder(t), 'releases'))
  t.teardown(() => releases.close())
  await releases.offerWith(NEXT, ['backup'])
  const { orlop } = await keptCluster(t)
  const lab = await Lab.open(orlop.home)
  const now = () => Math.floor(Date.now() / 1000)
  const ticks = async (machine: string, app: string, since: number, folder = '_data') =>
    (await lab.script(machine, `cat /var/lib/docker/volumes/${app}_db/${folder}/ticks`))
      .split('\n')
      .map(Number)
      .filter(at => at >= since)
  const untilFrozen = async (state: 0 | 1, app = 'shop') => {
    const file = `/sys/fs/cgroup/*/*/docker-$(tail -n 1 /run/apps/.fence/${app}.containers).scope/cgroup.freeze`
    const said = await lab.script(
      HOME,
      `for i in $(seq 150); do grep -qx ${state} ${file} && echo so && exit; sleep 2; done; grep . ${file}`,
    )
    if (said !== 'so\n') throw new Error(`cgroup.freeze is not ${state}: ${said}`)
  }
  const untilReady = (app = 'shop') =>
    lab.until(app, 'its failover', ({ failover }) => failover?.state === 'ready')
  const hasStayed = async t => {
    const { home, generation } = await untilReady()
    t.strictSame([home.name, generation], [HOME, undefined], 'nothing has moved')
  }
  const cutOff = () => orlop.shown('network', 'partition', HOME, '--', 'core-01', BACKUP)
  const untilMoved = async (app: string) => {
    await pause(180_000)
    await lab.until(app, 'the failover', ({ home, phase }) => home.name === BACKUP && phase === 'running')
  }
  const untilSetAside = (app: string) =>
    untilBackups(lab, app, 'the old data', (_, { machines }) =>
      machines.some(({ old }) => old.some(one => one.app === app)),
    )

  await runInOrder(t, {
    async 'failover is set for one of two apps'(t) {
      await installBackup(lab, MACHINES)
      t.match(await lab.shown('backups', '--on', BACKUP), /^0 /)
      for (const app of ['shop', 'notes']) {
        await lab.write({ [`${app}/compose.yaml`]: TICKING })
        t.match(await lab.shown('deploy', '--yes', '--home', HOME, `${app}/compose.yaml`), /^0 /)
      }
      t.match(await lab.shown('backups', 'shop', '--failover', '3m'), /^0 /)
      await untilReady()
      t.strictSame(await lab.lines('echo $(hostname) $(systemctl is-active orlop-fence)'), [
        'core-01 inactive',
        'core-02 active',
        'core-03 inactive',
      ])
    },
    async 'a planned update moves nothing, although the home is away for longer than the wait'(t) {
      t.match(await lab.script(HOME, releases.installScript(NEXT)), 'NEED_REBOOT')
      await lab.until('shop', 'its stop', ({ services }) => services[0].ready === 0)
      await orlop.shown('suspend', HOME)
      await pause(BEYOND_WAIT_MS + 30_000)
      t.match(await lab.shown('apps', 'shop'), /data: on core-02, which is unreachable\nfailover: after 3m/)
      await orlop.shown('resume', HOME)
      await orlop.until(
        'the new release',
        async () => (await lab.script(HOME, '. /etc/os-release; echo $VERSION_ID')) === `${NEXT}\n`,
      )
      // Docker, fleet and appd start one after the other, which takes longer than a boot under emulation.
      await lab.untilListed()
      await orlop.until(
        'Docker',
        async () => (await lab.script(HOME, 'systemctl is-active docker')) === 'active\n',
      )
      await lab.untilReady('shop').finally(async () => {
        t.comment(
          await lab.script(
            HOME,
            `journalctl -q -b -u appd -u 'shop.*' -u docker -u fleet -o short-monotonic`,
          ),
        )
      })
      await orlop.until('the free lock', async () =>
        (await lab.script('core-01', 'locksmithctl status')).includes('Available: 1'),
      )
      await hasStayed(t)
    },
    async 'a home that is cut off freezes without appd, can be overruled, and runs on when it returns within the wait'(
      t,
    ) {
      t.match(await lab.shown('backups', 'shop', '--failover', '10m'), /^0 /)
      await cutOff()
      const cutAt = now()
      await lab.script(HOME, 'systemctl kill -s STOP appd')
      await untilFrozen(1)
      await pause(5_000)
      const [frozenAt, otherAt] = [
        (await ticks(HOME, 'shop', cutAt)).at(-1)!,
        (await ticks(HOME, 'notes', cutAt)).at(-1)!,
      ]
      t.ok(
        frozenAt - cutAt >= 110 && frozenAt - cutAt <= FREEZE_MS_MAX / 1000,
        `frozen after ${frozenAt - cutAt} s`,
      )
      t.ok(otherAt > frozenAt + 3, 'the other app runs on')
      t.match(await lab.script(HOME, 'appctl unfence shop'), 'shop runs without a lease')
      await untilFrozen(0)
      await lab.script(HOME, 'rm /run/apps/.fence/shop.overruled; systemctl kill -s CONT appd')
      await untilFrozen(1)
      await orlop.shown('network', 'heal')
      await untilFrozen(0)
      t.comment(`thawed after ${now() - cutAt} s`)
      await lab.untilListed()
      await hasStayed(t)
      t.match(await lab.shown('backups', 'shop', '--failover', '3m'), /^0 /)
    },
    async 'the loss of the quorum alone stops and moves nothing'(t) {
      await lab.lines('sudo systemctl kill -s STOP etcd', ['core-01', BACKUP])
      const since = now()
      await pause(BEYOND_WAIT_MS)
      t.match(await lab.script(HOME, 'timeout 20 etcdctl put probe 1 || echo no quorum'), 'no quorum')
      const seen = [since, ...(await ticks(HOME, 'shop', since)), now()]
      const gap = Math.max(...seen.slice(1).map((at, index) => at - seen[index]))
      t.ok(gap < 20, `its longest gap in ${now() - since} s is ${gap} s`)
      await lab.lines('sudo systemctl kill -s CONT etcd', ['core-01', BACKUP])
      await lab.untilListed()
      await hasStayed(t)
    },
    async 'a home that is only cut off is frozen before the other starts'(t) {
      const cutAt = now()
      await cutOff()
      await untilMoved('shop')
      await untilFrozen(1)
      await orlop.shown('network', 'heal')
      await untilSetAside('shop')
      const [last, first] = [
        (await ticks(HOME, 'shop', cutAt, '_data.orlop-old-*')).at(-1)!,
        (await ticks(BACKUP, 'shop', cutAt + 30))[0],
      ]
      t.ok(
        first - last >= 45,
        `the old home ran until ${last - cutAt} s after the cut, and the new one from ${first - cutAt} s`,
      )
      t.strictSame(await lab.lines('docker ps -q --filter name=shop.db | sed "s/.*/$(hostname)/"'), [BACKUP])
    },
    async 'a home that was paused freezes when it wakes, and has no name'(t) {
      t.match(await lab.shown('backups', 'notes', '--failover', '3m'), /^0 /)
      await untilReady('notes')
      await orlop.shown('suspend', HOME)
      const pausedAt = now()
      await untilMoved('notes')
      const look =
        'for i in $(seq 60); do getent ahostsv4 db.notes.cluster.internal | cut -d" " -f1; sleep 0.5; done | sort -u'
      const [before, answers] = [
        await lab.script('core-01', look.replace('60', '1')),
        lab.script('core-01', look),
      ]
      await orlop.shown('resume', HOME)
      t.strictSame(
        [await answers, before.split('\n').length],
        [before, 2],
        'the name leads only to the new home',
      )
      await untilSetAside('notes')
      const late = await ticks(HOME, 'notes', pausedAt + 10, '_data.orlop-old-*')
      t.comment(await lab.script(HOME, 'journalctl -q -n 40 -u orlop-fence -u appd -o short-monotonic'))
      t.ok(late.length <= 2, `it has run for ${late.length} s after the pause: ${late}`)
    },
  })
})
