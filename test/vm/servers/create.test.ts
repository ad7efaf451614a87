// Three stock Debian servers become a cluster that serves an app by HTTPS, by one command of the installed package.

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import type { BackupRow } from '#lib/apps/backup/shapes.ts'
import { sha256File } from '../../../build/host/image.ts'
import { ROOT } from '../lib/image.ts'
import { lendDocker } from './lib/docker.ts'
import { installPackage, NO_BUILDER, Operator, openSite, PASSPHRASE } from './lib/operator.ts'
import { eventually, inOrder, siteFile } from './lib/steps.ts'

/** The answer comes through the proxy, nginx and Miniflux, which asks PostgreSQL. */
const URL = 'https://reader.test/healthcheck'
/** Whatever a command could change on a machine without being seen in the folder. */
const STATE = `cat /proc/sys/kernel/random/boot_id; systemctl show -p InvocationID etcd fleet mesh ingress update-server
docker ps -q --no-trunc | sort; sudo find /etc /var/lib/coreos-install /var/lib/orlop/cluster -type f -printf '%p %T@\\n' | sort`

t.setTimeout(0)

await t.test('on three servers', { timeout: 0 }, async t => {
  const site = await openSite(t)
  const command = await installPackage(t)
  const ann = await Operator.open(site, 'ann', command)
  const key = ann.user.publicKey
  const servers = [
    await site.rent({ key, network: 'static', root: 'md' }),
    await site.rent({ key, firmware: 'uefi', login: 'sudo' }),
    await site.rent({ key, dataDisk: true }),
  ]
  const data = await sha256File(servers[2].dataDisk)
  const pebble = await site.authority(() => servers[0])
  await cp(join(ROOT, 'test/demo/reader'), ann.folder, { recursive: true })
  await lendDocker(t, ann, `core@${servers[2].address}`)
  const deploy = [
    '--deploy',
    'compose.yaml',
    '--route',
    'reader.test=front',
    '--',
    '-p',
    'reader',
    '--acme',
    pebble.url,
  ]
  const create = ['create', ...servers.map(({ dest }) => dest), ...NO_BUILDER, ...deploy]
  const onAll = (operator, script) =>
    Promise.all(servers.map(({ address }) => operator.ssh(`core@${address}`, script)))
  for (const server of servers) await server.untilLogin()

  await inOrder(t, {
    async 'one command leads to HTTPS'(t) {
      const said = await ann.said(...create)
      t.match(said, /ERASES vda.*ERASES vdb.*does not mirror.*keeps +vdb.*"erase 3 servers"/s)
      t.match(
        said,
        /reader runs revision 1\nreader\.test does not point here yet: add A 192\.0\.2\.11, A 203\.0\.113\.12, A 203\.0\.113\.13/,
      )
      t.match(said, /backed up to another machine\. Still unset:\n {2}an off-site place: .*\n {2}alerts: /)
      for (const server of servers) {
        await eventually(
          `HTTPS on ${server.name}`,
          async () => (await site.visit(URL, server)).status === 200,
        )
        t.equal((await site.visit(URL, server)).body, 'OK', server.name)
      }
      t.equal(pebble.issued, 1)
      t.equal(await sha256File(servers[2].dataDisk), data, 'the data disk has the same hash')
      const current =
        'cd /sys/firmware/efi/efivars; n=$(od -An -j4 -tx2 BootCurrent-* | tr -d " " | tr a-f A-F); tr -d "\\0" < Boot$n-*'
      t.match(
        await ann.ssh(`core@${servers[1].address}`, `bash -c '${current}'`),
        'Orlop',
        'UEFI has started it by its own entry',
      )
    },
    async 'the data is backed up with nothing set, and the restore is tested'(t) {
      let row: BackupRow
      await eventually('the first test of a restore', async () => {
        row = JSON.parse(await ann.ssh(`core@${servers[0].address}`, 'fleetctl backups --json')).apps[0]
        return row.test !== undefined
      })
      t.not(row.on.name, row.home.name)
      t.match(row.test.services, { db: 'passed' })
      t.equal((await ann.said('status')).match(/ healthy +member/g).length, 3)
    },
    async 'typed on the finished cluster it changes nothing'(t) {
      const before = [await ann.files(), await onAll(ann, STATE)]
      t.match(await ann.said(...create), /has core-01, core-02, core-03 already.*reader: nothing to do/s)
      t.strictSame([await ann.files(), await onAll(ann, STATE)], before)
    },
    async 'the folder holds no secret'(t) {
      const files = await ann.files()
      t.comment(Object.keys(files).join(' '))
      const onMachine = await ann.ssh(
        `core@${servers[0].address}`,
        'meshctl secret; sudo cut -d " " -f 3 /var/lib/orlop/cluster/update-token',
      )
      const secrets = [
        ...onMachine.split('\n'),
        PASSPHRASE,
        servers[1].sudoPassword,
        'PRIVATE KEY',
        'only-for-the-demo',
      ]
      t.equal(secrets.length, 6)
      t.strictSame(
        secrets.filter(secret => Object.values(files).join().includes(secret)),
        [],
      )
      t.strictSame(
        Object.keys(files).filter(path => path.includes('keys/')),
        ['cluster/keys/root/1.json'],
      )
    },
    async 'a colleague deploys from a clone, and logs in nowhere once removed'(t) {
      const bob = await Operator.open(site, 'bob', command)
      const own = await ann.read('cluster/authorized_keys')
      await ann.write({ 'cluster/authorized_keys': `${own}${bob.user.publicKey}\n` })
      t.match(await ann.said('apply'), 'core-01, core-02, core-03:\n  + login bob')
      await bob.write({ ...(await ann.files()), ...siteFile('by-bob') })
      t.match(
        await bob.said('fleetctl', 'deploy', '--yes', '--route', 'http://site.test=web:80'),
        'site runs revision 1',
      )
      await eventually(
        "bob's page",
        async () => (await site.visit('http://site.test/', servers[1])).body === 'by-bob\n',
      )
      t.match(
        await bob.said(
          'fleetctl',
          'exec',
          '-T',
          'reader',
          'db',
          'psql',
          '-U',
          'postgres',
          '-Atc',
          'select 6*7',
        ),
        /^42$/m,
      )
      const old = await ann.files()
      await ann.write({ 'cluster/authorized_keys': own })
      t.match(await ann.said('apply', '--rotate'), /- login bob.*Replacing the mesh's secret/s)
      for (const { address } of servers)
        for (const user of ['core', 'root'])
          await t.rejects(bob.ssh(`${user}@${address}`, 'true'), /Permission denied/)
      await ann.write(old)
      t.match(await ann.type(['apply']), {
        status: 1,
        text: /this folder has not seen that.*authorized_keys: \+ ssh-ed25519 \S+ bob/s,
      })
      t.equal((await site.visit(URL, servers[0])).body, 'OK')
    },
  })
})
