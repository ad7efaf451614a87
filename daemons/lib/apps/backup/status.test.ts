import t from 'tap'
import { checkKit, checkOffsite, kitOf, shownUrl } from './offsite.ts'
import { dueIn } from './schedule.ts'
import { changePolicy } from './settings.ts'
import { backupsOf } from './status.ts'
import { backupTroubles } from './troubles.ts'

const MINUTE = 60_000
const HOME = { id: 'a', name: 'core-01' }
const KEYS = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' }
const SSH = { sshKey: 'a PRIVATE KEY', knownHosts: 'host ssh-ed25519 AAAA' }

const point = minutes => ({ number: 1, generation: 0, at: minutes * MINUTE, revision: 1, cause: 'timer' })
const record = (more = {}) => ({
  ...{ home: HOME, on: { id: 'b', name: 'core-02' }, since: 0, generation: 0, last: point(0) },
  ...{ triedAt: 0, tookMs: 0, failures: 0, notes: [], ...more },
})

function troublesAt(minutes, records, { phase = 'running', settings = {} } = {}) {
  const fresh = { last: point(minutes), offsite: { point: point(minutes), place: 0 }, notes: [] }
  const all = { settings: { since: 0, all: {}, apps: {}, ...settings }, cluster: fresh, ...records }
  const apps = ['blog', 'shop'].map(name => ({
    name,
    head: { phase, home: HOME, made: ['volume db'] },
    revisions: new Map(),
  }))
  const source = { get: name => all[name], apps: () => ['blog', 'shop'].filter(app => all[`home.${app}`]) }
  return backupTroubles(backupsOf(source, apps, MINUTE), minutes * MINUTE).map(
    ({ what, why }) => `${what}: ${why}`,
  )
}

t.test('backups that cease, or never begin, are a trouble after an hour', async t => {
  const records = { 'home.shop': record() }
  t.strictSame(troublesAt(59, records), [])
  t.strictSame(troublesAt(60, records), [
    'the backup of blog is overdue: core-01 lacks the extension backup',
    'the backup of shop is overdue: no backup has been made',
  ])
  t.strictSame(troublesAt(600, records, { settings: { all: { everyMs: 0 } } }), [])
  t.strictSame(troublesAt(600, records, { phase: 'removed' }), [])
  t.strictSame(
    troublesAt(179, { 'home.shop': record({ pauses: 'x' }), 'home.blog': record({ pauses: 'x' }) }),
    [],
  )
})

t.test('a new home is not said to lack the extension, since it may only be late', async t => {
  const former = record({ home: { id: 'c', name: 'core-03' } })
  t.strictSame(troublesAt(60, { 'home.shop': former, 'home.blog': record({ last: point(60) }) }), [
    'the backup of shop is overdue: core-01 has not begun its backups. If that lasts, it lacks the extension backup',
  ])
})

t.test('one cause is one trouble, however many apps it concerns', async t => {
  const both = (home, keeper) =>
    Object.fromEntries(
      ['blog', 'shop'].flatMap(app => [
        [`home.${app}`, home],
        [`keeper.${app}`, keeper],
      ]),
    )
  const settings = { offsite: { url: 'rest:https://ann:secret@host/x', since: 0 } }
  const down = both(record({ last: point(60) }), { offsiteProblem: { since: 0, why: 'it does not answer' } })
  t.strictSame(troublesAt(61, down, { settings }), [
    'the off-site backups of blog, shop are overdue: it does not answer',
  ])
  const full = both(record(), { room: { since: 0, why: 'it is full' } })
  t.strictSame(troublesAt(61, full, { settings }), [
    'core-02 has too little room for the backups of blog, shop: it is full',
  ])
})

t.test('the next backup waits for its interval, and for five times the last one', async t => {
  const minutes = (more, now = 0) => dueIn(record(more), 15 * MINUTE, MINUTE, now * MINUTE) / MINUTE
  t.strictSame([minutes({}), minutes({ tookMs: 4 * MINUTE }), minutes({}, 20)], [15, 24, -5])
  t.strictSame(
    [1, 2, 3, 9].map(failures => minutes({ failures })),
    [1, 2, 4, 15],
  )
  t.strictSame([minutes({ generation: 1 }), minutes({ last: undefined }), minutes({}, -60)], [0, 0, 0])
})

t.test('settings', async t => {
  const scene = {
    app: { name: 'shop', made: ['volume shop_db', '/var/lib/apps/shop/project/up', '/srv/a', '/srv/a/b'] },
  }
  const policy = changePolicy(
    { pauseMs: 5 },
    { every: '1h', keep: '2d, 1m', pause: '', skip: ['db', './up/'] },
    scene,
  )
  t.strictSame(policy, {
    everyMs: 3_600_000,
    keep: { hours: 0, days: 2, weeks: 0, months: 1 },
    skip: ['volume shop_db', '/var/lib/apps/shop/project/up'],
  })
  for (const changes of [
    { every: '0' },
    { every: '15' },
    { keep: '0d' },
    { keep: '1d,2d' },
    { skip: ['/srv/a/b'] },
  ])
    t.throws(() => changePolicy({}, changes, scene), { name: 'UserError' }, JSON.stringify(changes))
})

t.test('off-site places', async t => {
  const good = [
    's3:s3.example.com/shop',
    's3:http://[::1]:9000/shop/a/',
    'rest:https://ann:pw@host:8000',
    'sftp:ann@nas:/srv/x',
    'sftp://nas:2222//srv/x',
  ]
  t.strictSame(
    good.map(url => shownUrl(checkOffsite({ url, variables: KEYS, ...SSH }).url)),
    [
      's3:s3.example.com/shop',
      's3:http://[::1]:9000/shop/a',
      'rest:https://host:8000',
      'sftp:ann@nas:/srv/x',
      'sftp://nas:2222//srv/x',
    ],
  )
  const bad = [
    '/srv/x',
    'rclone:x:y',
    'constructor:x',
    's3:host',
    'sftp:-oProxyCommand=x:y',
    'sftp:nas:~/x',
    'rest:file:///x',
    'rest:http://a b',
  ]
  for (const url of bad)
    t.throws(() => checkOffsite({ url, variables: KEYS, ...SSH }), { name: 'UserError' }, url)
  const { variables } = checkOffsite({
    url: good[0],
    variables: { ...KEYS, LD_PRELOAD: '/x', RESTIC_PASSWORD_COMMAND: 'x' },
  })
  t.strictSame(variables, KEYS)
  const kit = kitOf('password', checkOffsite({ url: good[3], ...SSH }))
  t.strictSame(checkKit(JSON.parse(JSON.stringify(kit))), kit)
  t.throws(() => checkKit({ ...kit, format: 2 }), /the kit has format 2/)
})

t.test('a backup that is dated ahead hides no failure', async t => {
  const ahead = record({ last: point(1e6), failures: 9, problem: { since: 0, why: 'it fails' } })
  t.strictSame(troublesAt(61, { 'home.blog': record({ last: point(1e6) }), 'home.shop': ahead }), [
    'the backup of blog is overdue: its last backup is dated in the future. Check the clocks of the machines',
    'the backup of shop is overdue: it fails',
  ])
  const records = { settings: { since: 1e6 * MINUTE, all: {}, apps: {} }, 'home.shop': record() }
  const shop = {
    name: 'shop',
    head: { phase: 'running', home: HOME, made: ['volume db'] },
    revisions: new Map(),
  }
  const { apps } = backupsOf({ get: name => records[name], apps: () => ['shop'] }, [shop], MINUTE, 0)
  t.equal(apps[0].overdueAt, 60 * MINUTE, 'nor does a setting that is')
})

t.test('a backup that takes long is named as the reason', async t => {
  t.strictSame(
    troublesAt(90, {
      'home.blog': record({ last: point(90) }),
      'home.shop': record({ begunAt: 15 * MINUTE }),
    }),
    ['the backup of shop is overdue: a backup was begun 75 minutes ago, and has not ended'],
  )
})
