// docs/backups-cost.md with real daemons, restic and storage.

import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { volume } from '../lib/apps/revisions.ts'
import { findPrograms, nextSecond, Seaweed } from '../lib/break-in.ts'
import { BackupCluster } from './lib/backup-cluster.ts'
import { shellOf, untilKeysAreOffsite } from './lib/break-in.ts'

const MAIN = join(import.meta.dirname, '../../daemons/fleetctl/main.ts')
const PAGE = await readFile(join(import.meta.dirname, '../../docs/backups-cost.md'), 'utf8')
const BUCKET = 'shop-backups'

t.setTimeout(1_500_000)

const programs = await findPrograms()
const LONG = { timeout: 1_400_000, skip: !programs && 'this host has no micromamba' }

const example = (beginning: string): string =>
  PAGE.match(/(?<=\n\n)(?: {4}.*\n)+/g).find(block => block.trimStart().startsWith(beginning))

t.test('an interval, the upload, the rule for old versions, and a recovery from them', LONG, async t => {
  const seaweed = await Seaweed.start(programs, await temporaryFolder(t, tmpdir(), 'orlop-versions-'))
  t.teardown(() => seaweed.server.stop())
  const [{ desk }, login] = [seaweed, await seaweed.protect(BUCKET)]
  await writeFile(`${desk.folder}/lifecycle.json`, example('{'))
  await desk.said(`mc ilm rule import store/${BUCKET} < lifecycle.json`)
  const [{ Filter: _, ...rule }] = JSON.parse(example('{')).Rules
  t.has(JSON.parse(await desk.said(`mc ilm rule export store/${BUCKET}`)).Rules, [rule], 'the rule is stored')

  const variables = { OLD: `${BUCKET}/shop`, TIME: '' }
  const open = async (options: object) => {
    const site = await BackupCluster.open(t, options)
    const fleetctl = `FLEETCTL_ENDPOINT=unix://${site.machine(1).root}/run/fleet.sock ${process.execPath} ${MAIN}`
    return { site, fleetctl }
  }
  const old = await open({ machines: 2, minuteMs: 1_000 })
  const shell = shellOf(desk, old, { ...variables, ...login })
  await old.site.laptop.write({ db: { volumes: [volume('db', '/data')] } })
  t.match(await old.site.fleetctl('deploy -y --home core-01'), /^0 /)
  await old.site.write(1, randomBytes(5e6).toString('base64'), 'picture')
  t.match(await shell('fleetctl backup shop'), /^0 /)
  t.match(
    await shell(
      `fleetctl backups --every 15m --offsite-every 1h --to s3:https://127.0.0.1:${desk.port}/$OLD --kit shop.kit`,
    ),
    /^0 .*Backups are now also sent/s,
  )
  // A minute of this cluster lasts a second.
  t.match(
    await shell('fleetctl backups shop --offsite-every 1h --dry-run'),
    /up to 1h0m15s of writes are lost/,
  )

  // A first copy of the size of five backups must not be in the figure.
  const packs = async (): Promise<number> =>
    JSON.parse(await desk.said('rclone size --json store:$OLD/apps/shop/data/', variables)).bytes
  let [row, written] = [await old.site.row(({ offsite }) => offsite), 0]
  const first = { number: row.offsite.number, bytes: await packs() }
  while (row.upload === undefined) {
    await old.site.write(1, randomBytes(1e6).toString('base64'))
    written++
    const { number } = row.last
    row = await old.site.row(({ last }) => last.number > number)
  }
  const [{ measuredBytes, isProjected }, added] = [row.upload, (await packs()) - first.bytes]
  t.comment(`${written} backups; the bucket grew by ${added} bytes, and ${measuredBytes} were measured`)
  const { points } = JSON.parse(await desk.said(`${old.fleetctl} backups shop --json`))
  const later = points.filter(({ number }) => number > first.number)
  const sent = later.filter(({ places }) => places.includes('off-site')).length
  // A slow host makes fewer backups in an interval, which is why the count of those is the measure.
  const intervals = new Set(later.map(({ at }) => Math.floor(at / 60_000))).size
  t.ok(
    sent > 0 && sent <= intervals,
    `${sent} of ${later.length} backups in ${intervals} intervals are off-site`,
  )
  t.ok(isProjected && measuredBytes > 1e6 && measuredBytes <= added && added < (sent + 1) * 1.1e6)
  t.match(await shell('fleetctl backups shop'), /, off-site every 1h, .*\nupload: .* a month, projected/)

  await old.site.write(1, 'true rows')
  t.match(await shell('fleetctl backups --every off && fleetctl backup shop'), /^0 .*and off-site\n$/s)
  await untilKeysAreOffsite(desk, old)
  for (const number of [1, 2]) await old.site.lose(number)
  variables.TIME = await nextSecond()
  await desk.said('rclone delete store:$OLD/', variables)
  const fresh = await open({ machines: 1 })
  const owner = shellOf(desk, fresh, variables)
  t.match(await owner('fleetctl recover shop.kit'), /^1 .*has no repository\n/s)
  t.match(await owner(example('rclone copy')), /^0 .*shop runs/s)
  t.equal(await fresh.site.read(1), 'true rows')
  t.match(await owner('fleetctl backup --test shop'), /^0 .*is off-site\n/s)
  t.equal((await fresh.site.row()).offsiteEveryMs, 3_600_000, 'the setting is recovered too')

  variables.TIME = await nextSecond()
  await desk.said('rclone delete store:$OLD/', variables)
  t.match(await owner('fleetctl backup shop'), /^1 /)
  const [copy] = example('rclone copy').split('\n')
  t.match(
    await owner(`${copy}\nfleetctl backup --test shop`),
    /^0 .*is off-site\n/s,
    'a living cluster goes on',
  )
})
