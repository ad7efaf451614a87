// The off-site place and `recover`, against real servers of each kind.

import { readFile, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { runTool } from '#lib/host/run.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { volume } from '../lib/apps/revisions.ts'
import { findMinio, resticTools, S3_KEYS, startRest, startS3, startSftp } from '../lib/offsite.ts'
import { BackupCluster } from './lib/backup-cluster.ts'

const LONG = { timeout: 600_000 }
const DB = { db: { volumes: [volume('db', '/data')] } }
const UNIT = '[Service]\nExecStart=/bin/true\n'

t.setTimeout(1_500_000)

const folder = await temporaryFolder(t, tmpdir(), 'orlop-offsite-')
const restic = async (kit, path, ...args) => {
  const { password, offsite } = JSON.parse(await readFile(kit, 'utf8'))
  const env = { RESTIC_PASSWORD: password, RESTIC_REPOSITORY: `${offsite.url}/${path}`, ...offsite.variables }
  return `${await runTool(`${(await resticTools()).programs}/restic`, ['--no-cache', ...args], { env })}`
}

t.test('a new cluster of another size and API recovers from the kit alone', LONG, async t => {
  const server = await startRest(`${folder}/rest`)
  t.teardown(() => server.stop())
  const [url, kit] = [`rest:http://127.0.0.1:${server.port}/shop`, `${folder}/shop.kit`]
  const old = await BackupCluster.open(t, { machines: 2 })
  const etcd = await old.cluster.fleet.connect()
  const v3 = new V3Client({ endpoints: old.cluster.fleet.store.endpoints })
  t.teardown(() => [etcd.close(), v3.close()])
  await etcd.keys.set('/config/colour', 'grün')
  await etcd.keys.set('/config/passing', 'x', { ttlSeconds: 3600 })
  await etcd.keys.set('/_orlop/logins/registry.example.com', '{"format":1,"username":"u","password":"p"}')
  await etcd.keys.set('/_orlop/alerts/settings', 'of the old cluster')
  await v3.call(KV.method.put, { key: Buffer.from([0xff, 1]), value: Buffer.from([0, 0xfe]) })
  await writeFile(`${old.laptop.folder}/plain.service`, UNIT)
  await writeFile(`${old.laptop.folder}/pinned.service`, `${UNIT}[X-Fleet]\nMachineID=${'a'.repeat(32)}\n`)
  t.match(await old.fleetctl('start plain.service pinned.service'), /^0 /)
  for (const [app, name] of [
    ['shop', 'db'],
    ['blog', 'web'],
  ]) {
    old.laptop.docker.layers.build(`${app}-${name}:latest`, [Buffer.from(`built for ${app}`)])
    await old.laptop.write({ [name]: { build: { context: '.' }, ...DB[name] } }, app)
    t.match(await old.fleetctl(`deploy -y${app === 'shop' ? ' --home core-02' : ''}`), /^0 /)
  }
  await old.write(2, 'three rows')

  t.match(await old.fleetctl(`backups --to ${url} --kit ${kit}`), /^0 .*Keep .*shop.kit outside the cluster/s)
  t.equal((await stat(kit)).mode & 0o777, 0o600)
  t.match(await old.fleetctl('backup shop'), /^0 .*shop: backup \d is on core-01 and off-site\n$/s)
  await old.row((_, { cluster }) => cluster.offsite)
  t.equal(
    await restic(kit, 'apps.shop', 'dump', '--tag', 'whole', 'latest', '/volumes/shop_db/rows'),
    'three rows',
  )
  t.match(await restic(kit, 'cluster', 'ls', 'latest'), /\/etcd\.db\n.*\/keys-v2\.jsonl\n\/keys-v3\.jsonl\n/s)

  const fresh = await BackupCluster.open(t, { machines: 1, api: 3 })
  await writeFile(
    `${folder}/wrong.kit`,
    (await readFile(kit, 'utf8')).replace(/"password": "\w/, '"password": "x'),
  )
  await writeFile(`${folder}/empty.kit`, (await readFile(kit, 'utf8')).replace('/shop', '/nothing'))
  await writeFile(
    `${folder}/away.kit`,
    (await readFile(kit, 'utf8')).replace(`${server.port}`, `${await freePort()}`),
  )
  t.match(
    await fresh.fleetctl(`recover -y ${folder}/wrong.kit`),
    /^1 .*\nthe password does not open the repository at rest:\S+\n$/s,
  )
  t.match(await fresh.fleetctl(`recover -y ${folder}/empty.kit`), /^1 .*\nrest:\S+ has no repository\n$/s)
  t.match(
    await fresh.fleetctl(`recover -y ${folder}/away.kit`),
    /^1 .*\nrest:\S+ does not answer: .*connection refused\n$/s,
  )
  t.match(
    await fresh.fleetctl(`backups --to ${url} --kit other.kit`),
    /^1 .*has the backups of another cluster; .* fleetctl recover KIT\n$/s,
  )
  t.match(
    await old.fleetctl(`recover -y ${kit}`),
    /^1 recover needs a cluster without apps, and this one has blog, shop;/,
  )

  const snapshots = () =>
    runTool('find', [server.folder, '-type', 'f', '-path', '*/snapshots/*']).then(String)
  const [before, keys] = [await snapshots(), await fresh.cluster.fleet.connect()]
  t.teardown(() => keys.close())
  const trial = await fresh.fleetctl(`recover -y --trial ${kit}`)
  t.match(
    trial,
    /^0 .*may send mail.*blog runs revision 1\n.*shop runs revision 1\nLeft to do:\n.*pinned.service: submitted but not started/s,
  )
  t.equal(await fresh.read(1), 'three rows')
  t.match(
    await fresh.fleetctl('list-unit-files --fields=unit,dstate'),
    /pinned.service\s+inactive\nplain.service\s+launched\n/,
  )
  t.match(await fresh.fleetctl('backup shop'), /^0 .*is on core-01\n/s)
  t.equal(await snapshots(), before, 'a trial writes nothing')
  await t.rejects(keys.keys.get('/_orlop/alerts/settings'))
  t.match((await keys.keys.get('/_orlop/logins/registry.example.com')).node.value, '"u"')
  const { node } = await keys.http.keys.get('/config')
  t.strictSame(
    node.nodes.map(({ key, value }) => [key, value]),
    [['/config/colour', 'grün']],
  )
  const reader = new V3Client({ endpoints: fresh.cluster.fleet.store.endpoints })
  t.teardown(() => reader.close())
  t.strictSame(
    [...(await reader.call(KV.method.range, { key: Buffer.from([0xff, 1]) })).kvs[0].value],
    [0, 0xfe],
  )

  t.match(await fresh.fleetctl(`recover -y ${kit}`), /^0 .*are there already/s)
  t.equal((await keys.keys.get('/_orlop/alerts/settings')).node.value, 'of the old cluster')
  await fresh.write(1, 'four rows')
  t.match(
    await fresh.fleetctl('backup shop'),
    /^0 .*backup \d is off-site\n$/s,
    'a single machine writes there itself',
  )
  await old.write(2, 'the old cluster runs again')
  t.match(await old.fleetctl('backups --keep 48h'), /^0 /)
  await old.row(({ problems }) => problems.offsite)
  t.strictSame(await old.troubles(), ['backup offsite'])
  t.match(await old.fleetctl('backup shop'), /^1 .*another cluster has been recovered from this place/s)
  t.match(await fresh.fleetctl('export --at last shop last.tar'), /^0 /)
  t.match(await readFile(`${fresh.laptop.folder}/last.tar`, 'latin1'), 'four rows')
})

t.test('SFTP and S3', LONG, async t => {
  const site = await BackupCluster.open(t, { machines: 2 })
  const { fleetctl, laptop } = site
  await laptop.write(DB)
  t.match(await fleetctl('deploy -y --home core-01'), /^0 /)
  await site.write(1, 'three rows')
  const viaOffsite = async (t, name: string) => {
    t.match(await fleetctl('backup shop'), /^0 .*is on core-02 and off-site\n$/s)
    await site.write(1, 'spoilt')
    await site.lose(2)
    t.match(
      await fleetctl('restore -y shop'),
      /^0 .*note: its backup machine core-02 is unreachable\n.*shop runs/s,
      name,
    )
    t.equal(await site.read(1), 'three rows')
    await site.bringBack(2)
  }

  t.test('SFTP', LONG, async t => {
    const server = await startSftp(`${folder}/sftp`)
    t.teardown(() => server.stop())
    const to = `backups --kit shop.kit --to sftp://${server.user}@127.0.0.1:${server.port}/${server.folder} --ssh-key ${folder}/sftp/key`
    const hosts = async key =>
      writeFile(
        `${laptop.folder}/hosts`,
        `[127.0.0.1]:${server.port} ${await readFile(`${folder}/sftp/${key}.pub`)}`,
      )
    t.match(await fleetctl(to), /^1 sftp: needs .* host key; add --ssh-key FILE --known-hosts FILE\n$/)
    await hosts('key')
    t.match(await fleetctl(`${to} --known-hosts hosts`), /^1 .*\n.*cannot be reached: .*host key/s)
    await hosts('host')
    t.match(await fleetctl(`${to} --known-hosts hosts`), /^0 /)
    await viaOffsite(t, 'from SFTP')
  })

  const minio = await findMinio()
  t.test(
    'S3',
    { ...LONG, skip: minio === undefined && 'this host has neither minio nor micromamba' },
    async t => {
      const server = await startS3(minio, `${folder}/s3`)
      t.teardown(() => server.stop())
      const to = `backups --kit shop.kit --to s3:http://127.0.0.1:${server.port}/bucket/shop`
      t.match(await fleetctl(to), /^1 s3: needs keys; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY\n$/)
      laptop.variables = { ...S3_KEYS, AWS_SECRET_ACCESS_KEY: 'wrong-secret' }
      t.match(await fleetctl(to), /^1 .*signature/s)
      laptop.variables = S3_KEYS
      t.match(await fleetctl(to.replace('/bucket', '/bukket')), /^1 .*refuses: .*bucket does not exist\n$/s)
      t.match(await fleetctl(to), /^0 /)
      await viaOffsite(t, 'from S3')
      t.equal(
        await restic(
          `${laptop.folder}/shop.kit`,
          'apps/shop',
          'dump',
          'latest',
          '/volumes/shop_db/rows',
        ).then(Boolean),
        true,
      )
      t.notMatch(laptop.printed + site.cluster.log, S3_KEYS.AWS_SECRET_ACCESS_KEY)
    },
  )
})
