// Failover with the real fleetctl, appd, fleet, etcd, restic and fence. Docker, systemd and the cgroups are fakes.

import { mkdir, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises'
import t from 'tap'
import { isThere } from '#lib/host/files.ts'
import { until } from '../fleet/lib/live.ts'
import { after, volume } from '../lib/apps/revisions.ts'
import { BackupCluster } from './lib/backup-cluster.ts'
import { Cgroup, startFence } from './lib/fence.ts'
import { Hooks } from './lib/hooks.ts'

const WAIT_MS_MAX = 240_000
const LONG = { timeout: 0, bail: true }

t.setTimeout(0)
const site = await BackupCluster.open(t, { minuteMs: 8_000 })
const { cluster, laptop, fleetctl } = site
const hooks = await Hooks.open()
t.teardown(() => hooks.close())

// systemd's part: the fence runs once appd has asked for it.
for (const { root } of cluster.machines) {
  await symlink('/proc/uptime', `${root}/proc/uptime`)
  await writeFile(`${root}/on-start`, `[ "$2" != orlop-fence.service ] || touch '${root}/start-fence'`)
  const timer = setInterval(async () => {
    if (!(await isThere(`${root}/start-fence`))) return
    await rm(`${root}/start-fence`, { force: true })
    startFence(root).unref()
  }, 100)
  t.teardown(() => clearInterval(timer))
}

const write = (web = {}) =>
  laptop.write({ db: { volumes: [volume('db', '/data')] }, web: { depends_on: after('db'), ...web } })
const shop = () => cluster.ask('GET', '/v1/apps/shop')
const untilShop = async (holds): Promise<void> => {
  await until(async () => Boolean(holds(await shop())), WAIT_MS_MAX).catch(async error => {
    throw new Error(
      `${error.message}: ${holds} of ${JSON.stringify({ ...(await shop()), contents: undefined })}`,
    )
  })
}
const databaseOn = (number: number) =>
  site
    .machine(number)
    .docker.containers.entries()
    .find(([name, { State }]) => name.startsWith('shop.db.') && State.Status === 'running')?.[1]
const cgroupOn = (number: number) => new Cgroup(site.machine(number).root, databaseOn(number).Id).make()
const messages = () =>
  hooks
    .bodies('/')
    .slice(1)
    .flatMap(body => body.split('\n'))
    .filter(line => /^(Resolved: )?shop/.test(line))
const minutes = (count: number) => new Promise(resolve => setTimeout(resolve, count * site.minuteMs))
const isReady = ({ failover }) => failover?.state === 'ready'

t.test('it is off unless asked for, and the plan says how to ask', LONG, async t => {
  await write()
  t.match(await fleetctl('backups --on core-03'), /^0/)
  t.match(
    await fleetctl('deploy --yes --home core-02'),
    /note: if its home dies.* run fleetctl backups shop --failover 5m\n/,
  )
  await site.write(2, 'rows 1 to 9')
  await site.row(({ test }) => test)
  t.strictSame(
    [(await shop()).failover, await isThere(`${site.machine(2).root}/var/lib/appd/failover`)],
    [undefined, false],
  )
  t.match(await fleetctl('backups shop --failover 2m'), /^1.*--failover takes 3m to 24h, or off/s)
  t.match(await fleetctl('backups shop --failover 3m'), /^0.*both other machines are down/s)
  t.match(await fleetctl(`alerts --to http://${hooks.host}/`), /^0/)
  await untilShop(isReady)
  t.match(await fleetctl('apps shop'), '\nfailover: after 3m, to core-03\n')
  t.match(await fleetctl('backups shop'), '\nfailover: after 3m, to core-03\n')
})

t.test('a deploy is followed by a backup, so that a failover does not undo it', LONG, async t => {
  await write({ environment: { COLOUR: 'green' } })
  t.notMatch(await fleetctl('deploy --yes'), /failover/)
  await site.row(({ last }) => last.revision === 2)
  await untilShop(isReady)
})

t.test('a home that returns within the wait is thawed, and nothing moves', LONG, async t => {
  const db = await cgroupOn(2)
  // These minutes are shorter than the start of appd on a busy host.
  await fleetctl('backups shop --failover 1h')
  await cluster.killAppd(site.machine(2))
  await until(() => db.isFrozen(), WAIT_MS_MAX)
  await cluster.startAppd(site.machine(2), site.minuteMs)
  await until(async () => !(await db.isFrozen()), WAIT_MS_MAX)
  await fleetctl('backups shop --failover 3m')
  await minutes(4)
  const { home, generation, failover } = await shop()
  t.strictSame([home.name, generation, failover.state], ['core-02', undefined, 'ready'])
})

t.test(
  'without memory on the backup machine nothing fails over, and one alert has the reason and the command',
  LONG,
  async t => {
    const [{ root }, { Id, State }] = [site.machine(2), databaseOn(2)]
    await mkdir(`${root}/proc/${State.Pid}`)
    await writeFile(`${root}/proc/${State.Pid}/cgroup`, `0::/containers.slice/docker-${Id}.scope\n`)
    await writeFile(
      `${root}/sys/fs/cgroup/containers.slice/docker-${Id}.scope/memory.stat`,
      'anon 3000000000\nfile 9000000000\nshmem 1000000000\n',
    )
    await writeFile(
      `${site.machine(3).root}/proc/meminfo`,
      'MemTotal: 8000000 kB\nMemAvailable: 2000000 kB\n',
    )
    await untilShop(({ failover }) => failover.state === 'suspended')
    t.match(
      await fleetctl('backups'),
      'shop: failover: suspended, because it needs 4.0 GB of memory, and core-03 has 2.0 GB free',
    )
    await site.lose(2)
    await until(() => messages().length > 0, WAIT_MS_MAX)
    await minutes(3)
    t.match(messages(), [
      /^shop: db is down\. It does not fail over, because it needs 4.0 GB of memory, and core-03 has 2.0 GB free\. Its last backup is of .*: fleetctl restore shop$/,
    ])
    t.strictSame([messages().length, (await shop()).generation], [1, undefined])
    t.match(await fleetctl('backups --failover 4m'), /^1.*--failover needs 3 machines, and 2 are up/s)
    t.match(await fleetctl('backups shop --failover 3m'), /^0/, 'but a wait can be changed')
    await site.bringBack(2)
    await rm(`${site.machine(3).root}/proc/meminfo`)
    await untilShop(isReady)
    await until(() => messages().includes('Resolved: shop: db is down'), WAIT_MS_MAX)
  },
)

t.test(
  'a home that is cut off is frozen before the app starts elsewhere, and one message says so',
  LONG,
  async t => {
    await fleetctl('backup shop')
    await site.write(2, 'rows 1 to 12')
    const [db, before] = [await cgroupOn(2), messages().length]
    await site.lose(2)
    await until(() => databaseOn(3) !== undefined, WAIT_MS_MAX)
    t.equal(await db.isFrozen(), true)
    await untilShop(({ phase }) => phase === 'running')
    t.match(await shop(), { good: 2, home: { name: 'core-03' }, failover: { state: 'resting' } })
    t.equal(await site.read(3), 'rows 1 to 9')
    t.strictSame(
      [2, 3].map(number => databaseOn(number).request.Labels['orlop.generation']),
      ['0', '1'],
    )
    await until(() => messages().length > before, WAIT_MS_MAX)
    await minutes(7)
    t.match(
      messages().slice(before).join('\n'),
      /^shop has failed over from core-02 to core-03\. Its data is of \d\d:\d\d UTC\. Later writes stay on core-02, and are listed if that returns: fleetctl backups shop$/,
    )
  },
)

t.test('the old home returns, starts nothing, and keeps its data', LONG, async t => {
  await site.bringBack(2)
  await until(async () => (await site.beside(2)).includes('_data.orlop-old-1'), WAIT_MS_MAX)
  await site.row(({ last, on }) => last.generation > 1 && on.name !== 'core-03')
  await minutes(2)
  t.strictSame([databaseOn(2), await readdir(`${site.volume(2)}.orlop-old-1`)], [undefined, ['rows']])
  t.match(
    await fleetctl('backups'),
    /core-02 has old data of shop in .*; no backup has all of it, so it stays until you delete it/,
  )
})

t.test("the manual's way back to the old home's last writes", LONG, async t => {
  t.match(await fleetctl('restore --yes shop --home core-02'), /^0.*db: healthy on core-02/s)
  t.match(await fleetctl('stop shop'), /^0/)
  await rename(site.volume(2), `${site.volume(2)}.point`)
  await rename(`${site.volume(2)}.orlop-old-1`, site.volume(2))
  t.match(await fleetctl('start shop'), /^0/)
  t.match(await fleetctl('backup shop'), /^0/)
  t.strictSame([await site.read(2), databaseOn(2) !== undefined], ['rows 1 to 12', true])
  await until(() => isThere(`${site.machine(2).root}/run/apps/.fence/shop.permit`), WAIT_MS_MAX)
})

t.test('it does not fail over twice in a day', LONG, async t => {
  const before = messages().length
  await site.row(({ last, home }) => home.name === 'core-02' && last.generation > 3)
  await site.lose(2)
  await until(() => messages().length > before, WAIT_MS_MAX)
  await minutes(3)
  t.match(
    messages().at(-1),
    /^shop: db is down\. It does not fail over, because it has begun a failover at .*: fleetctl restore shop$/,
  )
  t.equal((await shop()).home.name, 'core-02')
  await site.bringBack(2)
})

t.test('off ends the fence', LONG, async t => {
  const { root } = site.machine(2)
  await untilShop(({ services }) => services.every(({ ready }) => ready === 1))
  const db = await cgroupOn(2)
  t.match(await fleetctl('backups shop --failover off'), /^0/)
  await until(async () => !(await isThere(`${root}/run/apps/.fence/alive`)), WAIT_MS_MAX)
  t.strictSame(
    [await db.isFrozen(), await isThere(`${root}/var/lib/appd/failover/home.shop.json`)],
    [false, false],
  )
})

t.test(
  'an app that is deleted and deployed again does not fail over to the backups of the former',
  LONG,
  async t => {
    await fleetctl('backups shop --every 168h')
    t.match(await fleetctl('undeploy --yes --delete-data shop'), /^0/)
    for (const colour of ['red', 'blue']) {
      await write({ environment: { COLOUR: colour } })
      t.match(await fleetctl('deploy --yes --no-backup --home core-02'), /^0/)
    }
    const { last } = await site.row()
    t.equal(last.revision, (await shop()).good, 'the numbers are the same')
    t.match(await fleetctl('backups shop --failover 3m'), /^0/)
    await untilShop(isReady)
    t.ok((await site.row()).last.number > last.number)
  },
)
