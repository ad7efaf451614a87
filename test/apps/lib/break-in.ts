// A break-in and the manual's recipe, told once for real daemons on a mock of Docker, and for real machines.

import { readFile, writeFile } from 'node:fs/promises'
import type { Test } from 'tap'
import type { Kit } from '#lib/apps/backup/offsite.ts'
import { until } from '../../fleet/lib/live.ts'
import { type Desk, example, type Login, nextSecond, PLANT_UNIT, type Seaweed } from '../../lib/break-in.ts'

const POINT_MS_MAX = 600_000
const UNIT_MS_MAX = 60_000
const STEP = { timeout: 0 }
const LOGIN = '{"format":1,"username":"u","password":"p"}'
const unitFile = (command: string): string =>
  `[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=${command}\n`

/** `Victim` is a cluster of one machine with the extension backup. */
export interface Victim {
  /** The words that start its fleetctl in a shell. */
  fleetctl: string
  /** The address by which it reaches the host's loopback. */
  host: string
  /** Deploys `shop`, whose volume is `shop_db`. */
  deploy(): Promise<void>
  /** Writes and reads the volume's file `rows`. */
  write(text: string): Promise<unknown>
  read(): Promise<string>
  setKey(key: string, value: string): Promise<unknown>
  /** Returns undefined for a key that does not exist. */
  getKey(key: string): Promise<string | undefined>
  /** Tells whether a unit has made this file. A mock runs none. */
  hasFile?(path: string): Promise<boolean>
  destroy(): Promise<unknown>
}

/** `shellOf` returns a shell in which `fleetctl` and the verbs of `orlop` reach a cluster, and the user says yes to `recover`. */
export function shellOf(
  desk: Desk,
  { fleetctl }: Pick<Victim, 'fleetctl'>,
  variables: NodeJS.ProcessEnv = {},
) {
  const alias = `fleetctl() { [ $1 != recover ] || set -- "$@" --yes; ${fleetctl} "$@"; }
orlop() { fleetctl "$@"; }`
  return async (script: string): Promise<string> => {
    const output = await desk.run(`${alias}\n${script}`, variables)
    process.stderr.write(`$ ${script.trim()}\nstatus ${output}`)
    return output
  }
}

/** `readKit` reads a file that fleetctl has written at the desk. */
export async function readKit(desk: Desk, name: string): Promise<Kit> {
  return JSON.parse(await readFile(`${desk.folder}/${name}`, 'utf8'))
}

/** `untilKeysAreOffsite` waits for a backup of the cluster's keys that is newer than a time. */
export async function untilKeysAreOffsite(desk: Desk, { fleetctl }: Pick<Victim, 'fleetctl'>, since = 0) {
  await until(async () => {
    const { cluster } = JSON.parse(await desk.said(`sleep 1; ${fleetctl} backups --json`))
    return cluster?.offsite?.at > since && cluster.offsite.number === cluster.last.number
  }, POINT_MS_MAX)
}

interface Story {
  seaweed: Seaweed
  oldLogin: Login
  newLogin: Login
  /** The variables of the recipe. */
  variables: { TIME: string; S3: string; OLD: string; BUCKET: string }
}

/** `rehearse` goes on after a later check that fails, so that one run shows all. */
export async function rehearse(t: Test, seaweed: Seaweed, open: () => Promise<Victim>): Promise<void> {
  const [oldLogin, newLogin] = [
    await seaweed.protect('shop-backups'),
    await seaweed.protect('shop-backups-2'),
  ]
  const old = await open()
  const S3 = `s3:https://${old.host}:${seaweed.desk.port}`
  const variables = { TIME: '', S3, OLD: 'shop-backups/shop', BUCKET: 'shop-backups-2' }
  const story = { seaweed, oldLogin, newLogin, variables }
  await t.test('a cluster backs up to a protected bucket', STEP, t => live(t, story, old))
  if (!t.passing()) return
  variables.TIME = await nextSecond()
  await t.test('an intruder plants a unit and a login, and forges backups', STEP, t => intrude(t, story, old))
  await old.destroy()
  const fresh = await open()
  await t.test('the old bucket offers the forgeries, and is then wiped', STEP, t => wipe(t, story, fresh))
  await t.test('the recipe brings back what was there before', STEP, t => recover(t, story, fresh))
  await t.test('the old login and password open nothing new', STEP, t => lockOut(t, story, fresh))
}

async function live(t: Test, { seaweed: { desk }, oldLogin, variables }: Story, old: Victim): Promise<void> {
  const shell = shellOf(desk, old, { ...variables, ...oldLogin })
  await old.deploy()
  await old.write('true rows')
  await old.setKey('/config/colour', 'green')
  await old.setKey('/_orlop/logins/registry.example.com', LOGIN)
  await writeFile(`${desk.folder}/honest.service`, unitFile('/usr/bin/touch /var/honest'))
  t.match(await shell('fleetctl start honest.service'), /^0 /)
  // An older backup of the keys, which lacks the unit, may go off-site first.
  const since = Date.now()
  const said = await shell('fleetctl backups --to $S3/$OLD --kit shop.kit')
  if (!said.startsWith('0 ')) throw new Error(said)
  t.match(said, /\nprotected: the storage has refused/)
  t.match(await shell('fleetctl backup shop'), /^0 .*is off-site\n$/s)
  await untilKeysAreOffsite(desk, old, since)
  t.match(await shell('fleetctl backups'), /^0 .*\nprotected: .* \(tried .*\)\n/s)
}

async function intrude(t: Test, { seaweed: { desk }, variables }: Story, old: Victim): Promise<void> {
  const [shell, at] = [shellOf(desk, old), Date.parse(variables.TIME)]
  await writeFile(`${desk.folder}/planted.service`, unitFile('/usr/bin/touch /var/planted'))
  t.match(await shell('fleetctl start planted.service'), /^0 /)
  await old.setKey('/_orlop/logins/intruder.example.com', LOGIN)
  await old.setKey('/config/colour', 'black')
  await old.write('spoilt rows')
  t.match(await shell('fleetctl backups --kit stolen.kit --keep 1h && fleetctl backup shop'), /^0 /)
  await untilKeysAreOffsite(desk, old, at)
  const [kit, early] = [await readKit(desk, 'stolen.kit'), new Date(at - 3_600_000).toISOString()]
  t.equal(await desk.forge(kit, 'cluster', early, PLANT_UNIT), '0 ')
  t.equal(await desk.forge(kit, 'apps/shop', early, 'echo forged rows > volumes/shop_db/rows'), '0 ')
}

async function wipe(
  t: Test,
  { seaweed, oldLogin, newLogin, variables }: Story,
  fresh: Victim,
): Promise<void> {
  const { desk } = seaweed
  const shell = shellOf(desk, fresh, { ...variables, ...newLogin })
  t.match(
    await shell(`rclone copy store:$OLD/ store:$BUCKET/today/
      fleetctl recover shop.kit --dry-run --before $TIME --from $S3/$BUCKET/today --to $S3/$BUCKET/shop --kit new.kit`),
    /^0 .*unit planted.service.*unit forged.service, launched\n {2}ExecStart=\S+ \/var\/forged\n.*backup 900.*may be forged/s,
    'a time alone would not keep them out, and the plan shows that',
  )
  t.equal(await seaweed.wipe('shop-backups', oldLogin), '', 'the bucket looks empty')
  t.match(await shell('fleetctl recover shop.kit --dry-run'), /^1 .*has no repository\n/s)
}

async function recover(t: Test, story: Story, fresh: Victim): Promise<void> {
  const { seaweed, oldLogin, newLogin, variables } = story
  const recipe = await example('rclone copy "store')
  t.match(
    await shellOf(seaweed.desk, fresh, { ...variables, ...oldLogin })(recipe),
    /^1 .*--to has the login of the old kit/s,
  )
  const shell = shellOf(seaweed.desk, fresh, { ...variables, ...newLogin })
  const said = await shell(recipe)
  t.match(said, /^0 .*\nunit honest.service, launched\n.*\nprotected: .*shop runs revision 1\nLeft to do:\n/s)
  t.match(said, /logins for registry.example.com stay behind/)
  t.notMatch(said, /planted|forged|intruder\.example|--keep/)
  t.equal(await fresh.read(), 'true rows')
  t.equal(await fresh.getKey('/config/colour'), 'green')
  for (const registry of ['registry', 'intruder'])
    t.equal(
      await fresh.getKey(`/_orlop/logins/${registry}.example.com`),
      undefined,
      `no login for ${registry}`,
    )
  const units = await shell('fleetctl list-unit-files --fields=unit')
  t.match(units, 'honest.service')
  t.notMatch(units, /planted|forged/)
  if (fresh.hasFile === undefined) return
  await until(() => fresh.hasFile!('/var/honest'), UNIT_MS_MAX)
  t.strictSame([await fresh.hasFile('/var/planted'), await fresh.hasFile('/var/forged')], [false, false])
}

async function lockOut(t: Test, { seaweed: { desk }, oldLogin }: Story, fresh: Victim): Promise<void> {
  await fresh.write('new rows')
  t.match(await shellOf(desk, fresh)('fleetctl backup shop'), /^0 .*is off-site\n$/s)
  await untilKeysAreOffsite(desk, fresh)
  const [old, kit] = [await readKit(desk, 'stolen.kit'), await readKit(desk, 'new.kit')]
  t.equal(
    await desk.restic(kit, 'apps/shop', 'restic dump --tag whole latest /volumes/shop_db/rows'),
    '0 new rows',
  )
  for (const repository of ['cluster', 'apps/shop'])
    t.match(
      await desk.restic({ ...kit, password: old.password }, repository, 'restic snapshots --no-lock'),
      /^12 .*wrong password/s,
    )
  t.match(
    await desk.run('mc cat store/shop-backups-2/shop/cluster/config', {}, oldLogin),
    /^1 .*(Denied|permissions)/s,
  )
  const settings = (await fresh.getKey('/_orlop/backup/settings'))!
  t.ok(settings.includes(kit.password), 'etcd has the new password')
  for (const secret of [old.password, oldLogin.AWS_SECRET_ACCESS_KEY])
    t.notOk(settings.includes(`"${secret}"`), 'and no old secret')
}
