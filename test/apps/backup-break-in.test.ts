// docs/break-in.md with real daemons, restic and storage. test/vm/backups/break-in.test.ts has the same story on machines.

import { readdir, rename, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { volume } from '../lib/apps/revisions.ts'
import { Desk, example, findPrograms, nextSecond, PLANT_UNIT, Seaweed } from '../lib/break-in.ts'
import { startRest } from '../lib/offsite.ts'
import { BackupCluster } from './lib/backup-cluster.ts'
import { readKit, rehearse, shellOf, untilKeysAreOffsite, type Victim } from './lib/break-in.ts'

const MAIN = join(import.meta.dirname, '../../daemons/fleetctl/main.ts')

t.setTimeout(1_500_000)

const programs = await findPrograms()
const LONG = { timeout: 700_000, skip: !programs && 'this host has no micromamba' }

async function open(t, machines = 1): Promise<Victim & { site: BackupCluster }> {
  const site = await BackupCluster.open(t, { machines })
  const etcd = await site.cluster.fleet.connect()
  t.teardown(() => etcd.close())
  return {
    site,
    fleetctl: `FLEETCTL_ENDPOINT=unix://${site.machine(machines).root}/run/fleet.sock ${process.execPath} ${MAIN}`,
    host: '127.0.0.1',
    async deploy() {
      await site.laptop.write({ db: { volumes: [volume('db', '/data')] } })
      t.match(await site.fleetctl('deploy -y --home core-01'), /^0 /)
    },
    write: text => site.write(1, text),
    read: () => site.read(1),
    setKey: (key, value) => etcd.keys.set(key, value),
    getKey: async key =>
      (await etcd.keys.get(key).catch(error => t.match(error.message, /not found/i)))?.node?.value,
    destroy: () => site.lose(1),
  }
}

t.test('with a bucket', LONG, async t => {
  const seaweed = await Seaweed.start(programs, await temporaryFolder(t, tmpdir(), 'orlop-break-in-'))
  t.teardown(() => seaweed.server.stop())
  await rehearse(t, seaweed, () => open(t))
})

t.test("with restic's server", LONG, async t => {
  const desk = new Desk(programs, await temporaryFolder(t, tmpdir(), 'orlop-break-in-'), 0)
  const server = await startRest(`${desk.folder}/rest`, ['--no-auth', '--append-only'])
  t.teardown(() => server.stop())
  const variables = {
    REST: `rest:http://127.0.0.1:${server.port}`,
    FOLDER: `${server.folder}/shop`,
    TIME: '',
  }
  const old = await open(t, 2)
  const shell = shellOf(desk, old, variables)
  await old.deploy()
  await old.write('true rows')
  await old.setKey('/_orlop/alerts/settings', 'known to the intruder')
  await old.setKey('/_orlop/acme/shop.test', 'known to the intruder')
  const [to, since] = ['fleetctl backups --to $REST/shop --kit shop.kit', Date.now()]
  t.match(await shell(to), /^0 .*\nprotected: .*\nnote: the cluster removes no old backups there/s)
  t.match(await shell('fleetctl backup shop'), /^0 .*and off-site\n$/s)
  await untilKeysAreOffsite(desk, old, since)

  const config = `${variables.FOLDER}/apps.shop/config`
  await rename(config, `${desk.folder}/config`)
  t.match(
    await shell(to),
    /^1 .*the repository of shop, or its file config, is gone, .*already contains keys; bring it back/s,
  )
  await rename(`${desk.folder}/config`, config)
  const cluster = `${variables.FOLDER}/cluster/config`
  await rename(cluster, `${desk.folder}/config`)
  t.match(await shell(to), /^1 .*already contains/s)
  await rename(`${desk.folder}/config`, cluster)

  variables.TIME = await nextSecond()
  const snapshots = () => readdir(`${variables.FOLDER}/apps.shop/snapshots`)
  const [kit, sound] = [await readKit(desk, 'shop.kit'), await snapshots()]
  t.equal(await desk.forge(kit, 'cluster', '2020-01-01T00:00:00Z', PLANT_UNIT), '0 ')
  t.equal(
    await desk.forge(kit, 'apps.shop', '2020-01-01T00:00:00Z', 'echo forged > volumes/shop_db/rows'),
    '0 ',
  )
  const [forged] = (await snapshots()).filter(id => !sound.includes(id))
  await desk.restic(kit, 'apps.shop', 'restic forget --keep-last 1 --group-by ""')
  t.match(
    await shell('fleetctl backups shop --delete --yes'),
    /^0 All backups of shop will be deleted at core-02: .*is append-only.*are deleted: core-02\n$/s,
  )
  const lacking = async () => [...new Set([...sound, forged]).difference(new Set(await snapshots()))]
  t.strictSame(await lacking(), [], 'nobody deletes there')

  const fresh = await open(t)
  const recover =
    'fleetctl recover shop.kit --before $TIME --from $REST/shop-before --to $REST/new --kit new.kit'
  const files = 'find $FOLDER-before -type f | sort'
  const copy = await desk.said(`${await example('rclone copy --min-age')}${files}`, variables)
  t.match(await shell(recover), /^1 this cluster has the password of the old backups/)
  const said = await shellOf(desk, fresh, variables)(recover)
  t.match(
    said,
    /^0 .*There is no unit besides.*URLs of alerts stay behind.*ACME account stay behind.*shop runs/s,
  )
  t.equal(await fresh.read(), 'true rows')
  t.strictSame(
    [await fresh.getKey('/_orlop/alerts/settings'), await fresh.getKey('/_orlop/acme/shop.test')],
    [undefined, undefined],
  )
  t.match(await shellOf(desk, fresh, variables)(recover), /^0 .*An earlier call has recovered/s)
  t.equal(await desk.said(files, variables), copy, 'the copy is only read')

  await desk.said(await example('export RESTIC_PASSWORD'), variables)
  t.strictSame(await lacking(), [forged], 'the owner prunes only the backup that is dated 2020')
  await rm(`${variables.FOLDER}/apps.shop`, { recursive: true })
  t.match(await shell(`fleetctl backup shop || ${to} && fleetctl backup shop`), /^0 .*and off-site\n$/s)
})
