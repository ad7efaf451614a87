import t from 'tap'
import type { BackupRow } from '#lib/apps/backup/shapes.ts'
import { intervalPlan } from './backup-plans.ts'
import { backupsLines, pointsLines } from './backups.ts'

const [MINUTE, HOUR] = [60_000, 3_600_000]
const offsite = 's3:https://s3.example.com/shop'
const row = (name: string, more: Partial<BackupRow> = {}): BackupRow => ({
  ...{ name, everyMs: 15 * MINUTE, problems: {}, notes: [] },
  ...more,
})
const upload = { monthBytes: 112e9, isProjected: true, measuredBytes: 468e6, measuredMs: 3 * HOUR }

t.test('backups calls a projection one, and sums only when all apps are measured', async t => {
  const uploads = (body): string[] => backupsLines(body, [], 0).filter(line => line.startsWith('upload'))
  const apps = [
    row('shop', { upload }),
    row('wiki', { upload: { ...upload, monthBytes: 3e9, isProjected: false } }),
    row('gone', { everyMs: 0 }),
  ]
  const lines = [
    'upload of shop: 112 GB a month, projected from 468 MB in 3 hours',
    'upload of wiki: 3.0 GB a month, measured',
  ]
  t.strictSame(uploads({ offsite, apps }), [...lines, 'upload of all apps: 115 GB a month, projected'])
  t.strictSame(uploads({ offsite, apps: [...apps, row('new')] }), [
    ...lines,
    'upload of new: not measured yet',
  ])
  t.strictSame(uploads({ apps }), [])
})

t.test('backups APP shows the interval, and says where it has no effect', async t => {
  const point = { number: 1, generation: 0, at: 0, revision: 1, cause: 'timer' as const }
  const shop = row('shop', { offsiteEveryMs: 6 * HOUR, isDirect: true, offsite: point, upload })
  const points = { points: [], notes: [], policy: { keep: '7d', skip: [], pauseMs: 0 } }
  t.strictSame(pointsLines(shop, points, [], 0).slice(1), [
    'settings: every 15m, off-site every 6h, keep 7d',
    'upload: 112 GB a month, projected from 468 MB in 3 hours',
    'note: --offsite-every has no effect while no other machine takes its backups: each goes off-site. Raise --every to upload less',
  ])
})

t.test('the plan says what a loss of the cluster costs', async t => {
  const apps = [row('shop'), row('wiki', { everyMs: HOUR, isDirect: true, offsiteEveryMs: 24 * HOUR })]
  const changes = { 'offsite-every': '6h' }
  t.strictSame(intervalPlan('shop', changes, { offsite, apps }), [
    'One timed backup in 6h goes off-site. Backups by hand, and before deploys and restores, go at once.',
    "If the whole cluster is lost, or an app's home and its backup machine, up to 6h15m of writes are lost.",
  ])
  t.match(intervalPlan(undefined, changes, { offsite, apps }).slice(1), [
    'up to 7h of',
    'If the interval gets shorter',
    'no effect on wiki',
  ])
  t.match(intervalPlan('shop', { ...changes, every: '5m' }, { apps }).slice(1), ['6h5m', 'until --to'])
  t.match(intervalPlan(undefined, changes, { offsite, apps: [] })[1], 'up to 6h more')
  t.strictSame(intervalPlan('shop', { 'offsite-every': '' }, { offsite, apps }), [])
})
