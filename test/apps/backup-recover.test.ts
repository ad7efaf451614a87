// `recover` long after the kit was written, and beside an old cluster that is still up, with the real daemons and restic.

import { hash } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import t from 'tap'
import { TRIED } from '#lib/apps/auto-update/standing.ts'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { until } from '../fleet/lib/live.ts'
import { volume } from '../lib/apps/revisions.ts'
import { startRest } from '../lib/offsite.ts'
import { inOrder } from '../vm/servers/lib/steps.ts'
import { BackupCluster } from './lib/backup-cluster.ts'
import { Hooks } from './lib/hooks.ts'

const [REGISTRY, IMAGE] = ['r.example', 'r.example/web:1']
const WEB = { image: IMAGE, labels: { 'io.containers.autoupdate': 'registry' } }
const SOON_MS = 120_000

t.setTimeout(0)
const folder = await temporaryFolder(t, tmpdir(), 'orlop-recover-')
await writeFile(`${folder}/logins`, `shop:{SHA}${hash('sha1', 'new-login', 'base64')}\n`)
const [server, hooks] = [
  await startRest(`${folder}/rest`, ['--htpasswd-file', `${folder}/logins`]),
  await Hooks.open(),
]
t.teardown(() => Promise.all([server.stop(), hooks.close()]))
const kit = `${folder}/shop.kit`
const open = () => BackupCluster.open(t, { machines: 1, minuteMs: 4_000 })
const [old, fresh] = [await open(), await open()]

/** The registry keeps the digests that its tag has had. */
function publish(version: string): void {
  for (const { store } of [old, fresh].map(site => site.machine(1).docker)) {
    store.registry.set(IMAGE, { Config: { Healthcheck: { Test: ['CMD', 'true'] }, Env: [`V=${version}`] } })
    store.lookUp(`GET /distribution/${IMAGE}/json`)
  }
}

await inOrder(t, {
  async 'the old cluster rolls two apps back from an image'(t) {
    const apps = { shop: { db: { volumes: [volume('db', '/data')] }, web: WEB }, blog: { web: WEB } }
    publish('good')
    for (const [name, services] of Object.entries(apps)) {
      await old.laptop.write(services, name)
      t.match(await old.fleetctl('deploy -y'), /^0 /)
    }
    publish('bad')
    for (const name of Object.keys(apps)) {
      t.match(await old.fleetctl(`redeploy -y ${name}`), /^0 .*runs revision 2/s)
      t.match(await old.fleetctl(`rollback -y ${name}`), /^0 /)
    }
    t.match(
      await old.fleetctl(`alerts -y --to http://${hooks.host}/to --ping http://${hooks.host}/ping`),
      /^0 /,
    )
    old.laptop.variables = { RESTIC_REST_USERNAME: 'shop', RESTIC_REST_PASSWORD: 'new-login' }
    t.match(
      await old.fleetctl(`backups -y --to rest:http://127.0.0.1:${server.port}/shop --kit ${kit}`),
      /^0 /,
    )
    t.match(await old.fleetctl('backup shop'), /^0 /)
    await old.row((_, { cluster }) => cluster.offsite)
  },
  async 'a kit with a former login says what to do'(t) {
    await writeFile(`${folder}/former.kit`, (await readFile(kit, 'utf8')).replace('new-login', 'old-login'))
    t.match(
      await fresh.fleetctl(`recover -y ${folder}/former.kit`),
      /^1 .*401.*write the new one into the kit/s,
    )
  },
  async 'after a failed pull the same command starts the apps, and keeps what they have written'(t) {
    fresh.machine(1).docker.store.accounts.set(REGISTRY, { username: 'robot', password: 'token' })
    t.match(await fresh.fleetctl(`recover -y ${kit}`), /^1 .*cannot pull.*run this command again/s)
    await fresh.write(1, 'written meanwhile')
    t.match(await fresh.laptop.fleetctl(`login ${REGISTRY} -u robot --password-stdin`, 'token'), /^0 /)
    t.match(
      await fresh.fleetctl(`recover -y ${kit}`),
      /^0 .*shop has its data, and starts revision 1 again.*shop runs revision 1\n.*keep the old machines off/s,
    )
    t.equal(await fresh.read(1), 'written meanwhile')
    t.notMatch(await fresh.fleetctl(`recover -y ${kit}`), 'again')
  },
  async 'the image that was rolled back stays held'(t) {
    for (const name of ['shop', 'blog']) {
      const newer = async () => (await fresh.cluster.ask('GET', `/v1/apps/${name}`)).images?.[0]?.newer
      await until(async () => (await newer()) !== undefined, SOON_MS)
      t.match(await newer(), { state: 'reported', why: TRIED }, name)
    }
  },
  async 'the old cluster stops its ping, which would hide the death of the new one, and says why'(t) {
    t.match(await fresh.fleetctl(`alerts -y --to= --ping http://${hooks.host}/clock`), /^0 /)
    // A change of settings makes the hourly backup of the keys due.
    t.match(await old.fleetctl('backups --keep 48h'), /^0 /)
    await until(
      async () => (await old.fleetctl('alerts')).includes('another cluster has been recovered from this one'),
      SOON_MS,
    )
    const [pings, minutes] = [hooks.bodies('/ping').length, hooks.bodies('/clock').length]
    await until(() => hooks.bodies('/clock').length >= minutes + 3, SOON_MS)
    t.strictSame([pings > 1, hooks.bodies('/ping').length], [true, pings])
    await until(() => hooks.bodies('/to').join().includes('Both run the apps: power one off'), SOON_MS)
  },
})
