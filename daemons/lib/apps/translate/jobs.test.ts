// The JSON of `jobs` is written by hand from Compose's reference, since no Compose at hand takes that key.

import t from 'tap'
import {
  after,
  afterJob,
  bind,
  FOLDER,
  fileSource,
  projectOf,
  revisionOf,
  translationOf,
  volume,
} from '../../../../test/lib/apps/revisions.ts'
import { changesBetween } from '../plan/changes.ts'
import { applyTags } from '../plan/tags.ts'
import { touchedBy } from '../rollout/begin.ts'
import { next } from '../rollout/next.ts'
import { Timers } from '../rollout/timers.ts'
import { shownLines } from '../status/lines.ts'
import { projectImagesOf } from './images.ts'
import { sourcesOf } from './needs.ts'
import { rootReasons } from './root.ts'

const NIGHTLY = { image: 'shop:1', triggers: { schedule: ['0 2 * * *'] } }
const withJobs = (jobs, services = { db: {} }, more = {}) =>
  translationOf(services, { top: { jobs }, ...more })
const withEntry = entry => withJobs({ job: { ...NIGHTLY, triggers: { schedule: [entry] } } })
const labelled = (schedule, deploy = { replicas: 0 }) => ({
  deploy: { ...deploy, labels: { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': schedule } },
})
const named = ({ services }, name) => services.find(one => one.name === name)
const DATA = [volume('data', '/data')]

t.test('a job is a service without instances, and an entry of a list of its own', async t => {
  const schedule = [
    { cron: '0 2 * * *', timezone: 'Europe/Berlin', concurrency: 'queue', missed_fires: 'skip' },
  ]
  const images = {
    invoices: {
      reference: 'shop@sha256:1',
      volumes: ['/var/lib/postgresql'],
      hasHealthCheck: false,
      startPeriodMs: 0,
    },
  }
  const { revision, notes } = withJobs(
    {
      invoices: {
        image: 'shop:1',
        depends_on: { ...after('db'), ...afterJob('seed') },
        triggers: { manual: false, schedule },
      },
      seed: { image: 'shop:1', triggers: { manual: true } },
    },
    { db: {} },
    { images },
  )
  t.strictSame(revision.jobs, [
    {
      name: 'invoices',
      schedule: { cron: '0 2 * * *', zone: 'Europe/Berlin', concurrency: 'queue', missedFires: 'skip' },
      forbidsManual: true,
      after: ['seed'],
    },
    { name: 'seed' },
  ])
  t.match(notes, ['as in Compose, only a run by hand of invoices runs seed first'])
  t.hasStrict(named(revision, 'invoices'), { kind: 'job', count: 0, dependsOn: ['db'], isAtHome: false })
  t.strictSame(revision.data, [], "the image's VOLUME is not data")
  t.equal(
    named(revision, 'invoices').unit.replace(/.*\[Service\]\n/s, ''),
    `Type=oneshot
RemainAfterExit=yes
ExecStartPre=/usr/bin/appctl claim %n
ExecSearchPath=/usr/lib/orlop/apps:/usr/bin
OpenFile=/run/docker.sock:output:graceful
OpenFile=/run/docker.sock:end:graceful
ExecStart=docker start --attach %p.%i
ExecStopPost=-/usr/bin/docker stop %p.%i
ExecStopPost=-/usr/bin/docker rm --force --volumes %p.%i
TimeoutStartSec=86430
TimeoutStopSec=40
LogNamespace=app-shop

[X-Container]
Image=shop@sha256:1

[X-Fleet]
Temporary=true
Rebalance=no
`,
  )
})

t.test('the labels of swarm-cronjob', async t => {
  const scheduleOf = text => revisionOf({ job: labelled(text) }).jobs[0].schedule
  t.strictSame(scheduleOf('0 2 * * *'), {
    cron: '0 2 * * *',
    zone: 'UTC',
    concurrency: 'forbid',
    missedFires: 'one',
  })
  t.match(scheduleOf('CRON_TZ=Europe/Paris 0 30 4 ? JAN-mar MON,fri'), {
    cron: '30 4 * 1-3 1,5',
    zone: 'Europe/Paris',
  })
  t.match(['@daily', 'TZ=UTC @hourly', ' 5/20  * * * 7 '].map(scheduleOf), [
    { cron: '0 0 * * *' },
    { cron: '0 * * * *' },
    { cron: '5-59/20 * * * 7' },
  ])
  t.strictSame(translationOf({ job: labelled('@daily') }).notes, [])
  const lasting = { job: labelled('@daily', {}) }
  t.match(translationOf(lasting).refusals, [
    /^services.job.deploy.labels.swarm.cronjob.enable: job would run all the time.*replicas: 0/,
  ])
  t.match(translationOf(lasting, { running: revisionOf({ job: {} }) }), {
    refusals: { length: 0 },
    notes: ['job stays a service'],
  })
  t.match(translationOf({ job: { labels: { 'swarm.cronjob.enable': 'true' } } }).notes, [
    'counts only in deploy.labels',
  ])
  const limited = labelled('@daily')
  Object.assign(limited.deploy.labels, { 'orlop.timeout': '5m', 'swarm.cronjob.query-registry': 'true' })
  const swarm = translationOf({
    job: limited,
    cron: { image: 'crazymax/swarm-cronjob', environment: { TZ: 'Europe/Rome' } },
  })
  t.equal(named(swarm.revision, 'job').container.Labels['orlop.timeout'], '5m')
  t.match(swarm.notes, [
    'cron is not needed',
    'looks for no newer one (job)',
    'begin it with CRON_TZ=Europe/Rome (job)',
  ])
  t.match(translationOf({ job: labelled('@daily', { mode: 'global' }) }).refusals, [
    'It then runs on one machine',
  ])
  t.match(translationOf({ job: { deploy: { labels: { 'swarm.cronjob.schedule': '@daily' } } } }).notes, [
    'does not run at its times',
  ])
  t.match(translationOf({ web: { deploy: { labels: { colour: 'blue' } } } }).notes, [
    'deploy.labels is ignored',
  ])
})

t.test('each mistake is refused with its field', async t => {
  const many = Object.fromEntries(Array.from({ length: 51 }, (_, at) => [`job${at}`, NIGHTLY]))
  const label = 'services.job.deploy.labels.swarm.cronjob.schedule'
  const steps = (...pre_start) => translationOf({ web: { pre_start } })
  for (const [{ refusals }, line] of [
    [withEntry('0 0 30 2 *'), 'jobs.job.triggers.schedule: that date never comes'],
    [
      withEntry({ cron: '0 2 * * *', timezone: 'Europe/Bonn' }),
      'jobs.job.triggers.schedule.timezone: "Europe/Bonn" is not a time zone',
    ],
    [
      withEntry({ cron: '0 2 * * *', timezone: '+02:00' }),
      'jobs.job.triggers.schedule.timezone: "+02:00" is not a time zone',
    ],
    [
      withJobs({ job: { ...NIGHTLY, triggers: { schedule: ['0 2 * * *', '0 3 * * *'] } } }),
      'jobs.job.triggers.schedule: a job has one schedule',
    ],
    [
      translationOf({ job: labelled('*/30 * * * * *') }),
      `${label}: the first of six fields is the second, which can only be 0`,
    ],
    [translationOf({ job: labelled('@every 1h') }), `${label}: @every has no fixed times`],
    [translationOf({ job: labelled('CRON_TZ=Mars 0 2 * * *') }), `${label}: "Mars" is not a time zone`],
    [translationOf({ job: labelled('') }), `${label}: it does not have five fields`],
    [withEntry({ cron: '@every 5m' }), 'jobs.job.triggers.schedule.cron: @every has no fixed times'],
    [
      withEntry('@daily'),
      'jobs.job.triggers.schedule: Compose takes only five fields of numbers here. Write "0 0 * * *"',
    ],
    [withEntry('0 22-2 * * *'), 'jobs.job.triggers.schedule: its hour is invalid'],
    [withEntry('0 0 L * *'), 'jobs.job.triggers.schedule: its day of the month is invalid'],
    [
      withEntry({ cron: '0 2 * * *', concurrency: 'allow' }),
      'jobs.job.triggers.schedule.concurrency: it can only be forbid or queue',
    ],
    [withJobs({ db: NIGHTLY }), 'jobs.db: a service has this name too'],
    [withJobs(many), 'jobs: the app has 51, and may have 50'],
    [withJobs({ job: { image: 'a' } }), 'jobs.job.triggers: it does not say when the job runs'],
    [
      withJobs({ job: { ...NIGHTLY, triggers: { manual: true, schedule: ['0 2 * * *'] } } }),
      'jobs.job.triggers.manual: true means',
    ],
    [withJobs({ job: { ...NIGHTLY, restart: 'always' } }), 'jobs.job.restart: a run is never repeated'],
    [
      withJobs({ job: NIGHTLY }, { web: { depends_on: afterJob('job') } }),
      'services.web.depends_on.job: no deploy runs it',
    ],
    [
      withJobs({ job: NIGHTLY }, {}, { choices: { scale: { job: 1 } } }),
      '--scale job: a run is one container',
    ],
    [
      withJobs({ job: { ...NIGHTLY, depends_on: afterJob('job') } }),
      'jobs.job.depends_on: job waits for it in turn',
    ],
    [
      steps({}, { per_replica: true }),
      'services.web.pre_start.2.per_replica: a step runs once for the service',
    ],
    [steps({ mac_address: 'a' }), 'services.web.pre_start.1.mac_address: this key is not supported'],
    [steps(...Array(11).fill({})), 'services.web.pre_start: it has 11 entries, and may have 10'],
    [translationOf({ web: { pre_start: [{}], pid: 'other' } }), 'services.web.pid: it can only be host'],
    [
      translationOf({ web: { pre_start: [{}] }, 'web-pre_start-1': {} }),
      'services.web.pre_start.1: web-pre_start-1 is the name of this step',
    ],
    [
      translationOf({ web: { pre_start: [{}], deploy: { mode: 'global' } } }),
      'services.web.pre_start: a step runs on one machine',
    ],
    [
      translationOf({ web: { post_start: [{ user: 'root' }] } }),
      'services.web.post_start.1.command: it is missing',
    ],
  ])
    t.match(refusals, { length: 1, 0: new RegExp(`^${RegExp.escape(line)}`) }, line)
})

t.test('a key that is refused says what is lost without it', async t => {
  const refusalOf = keys => translationOf({ api: {}, web: keys }).refusals.join('\n')
  t.match(
    refusalOf({ network_mode: 'service:api' }),
    /share no localhost.*reach each other by their services' names/,
  )
  t.notMatch(refusalOf({ network_mode: 'service:api' }), 'volume')
  t.match(
    refusalOf({ provider: { type: 'a' } }),
    /Without it nothing creates that service.*Create it yourself/,
  )
  t.match(refusalOf({ deploy: { mode: 'replicated-job' } }), /Without the key it is a service.*restart: "no"/)
  t.match(refusalOf({ cpu_quota: 1 }), /Without it only cpus limits the processor\. Take it out/)
  t.match(
    refusalOf({ post_stop: [{}] }),
    /whatever Compose does for it would be lost\. Only if the app works without/,
  )
})

t.test("a step is a job with its service's mounts and variables", async t => {
  const web = {
    ...{
      user: '7',
      working_dir: '/app',
      entrypoint: ['serve'],
      environment: { A: 'a', B: 'b' },
      depends_on: after('db'),
    },
    volumes: [...DATA, bind('./conf', '/conf')],
    ports: [{ target: 80, published: '8000' }],
    pre_start: [
      { command: ['migrate'], environment: { B: 'own', A: null } },
      { image: 'busybox', command: ['chown'] },
      // Newer versions of Compose leave nothing to inherit.
      { image: 'web:1', networks: { default: null }, volumes: [{ ...DATA[0], read_only: true }] },
    ],
  }
  const revision = revisionOf({ db: {}, web }, { sources: { [`${FOLDER}/conf`]: fileSource('text') } })
  const [first, second, third] = [1, 2, 3].map(number => named(revision, `web-pre_start-${number}`))
  t.hasStrict(first, {
    kind: 'job',
    stepOf: 'web',
    dependsOn: ['db'],
    isAtHome: true,
    data: ['volume shop_data'],
    files: named(revision, 'web').files,
  })
  t.hasStrict(first.container, {
    Image: 'web:1',
    Cmd: ['migrate'],
    User: '7',
    WorkingDir: '/app',
    Env: ['A=a', 'B=own'],
    Entrypoint: undefined,
  })
  t.hasStrict(second.container, { Image: 'busybox', User: undefined })
  t.hasStrict(third.container, { User: undefined, Env: undefined })
  t.strictSame(third.container.HostConfig.Mounts, [
    { Type: 'volume', Source: 'shop_data', Target: '/data', ReadOnly: true },
  ])
  t.strictSame(
    [second.dependsOn, named(revision, 'web').dependsOn],
    [['web-pre_start-1'], ['db', 'web-pre_start-3']],
  )
  t.strictSame(
    [first.container.Labels, revision.ports.length],
    [{}, 1],
    'it has neither the name nor the port of its service',
  )
})

t.test('builds, tags and files reach jobs and steps', async t => {
  const jobs = { job: { ...NIGHTLY, image: 'web:1', volumes: [bind('./script', '/script')] } }
  const project = projectOf(
    { web: { pre_start: [{}] }, built: { build: { context: FOLDER }, pre_start: [{}] } },
    { top: { jobs } },
  )
  t.strictSame(
    projectImagesOf(project).map(({ services }) => services),
    [
      ['built', 'built-pre_start-1'],
      ['job', 'web', 'web-pre_start-1'],
    ],
  )
  t.strictSame(sourcesOf(project.compose, FOLDER).paths, [`${FOLDER}/script`])
  t.match(projectImagesOf(applyTags(project, { web: '2' }).project)[1], {
    name: 'web:2',
    services: { length: 3 },
  })
})

t.test('steps run when their service or one of them changes, and not when it is only scaled', async t => {
  const web = (command, more = {}) => ({
    web: { pre_start: [{ command: ['a'] }, { command: [command] }], ...more },
  })
  const running = revisionOf(web('b', { volumes: DATA }))
  const unit = 'shop.web.r1@1.service'
  const view = {
    units: new Map([[unit, { name: unit, desiredState: 'launched', machineID: 'a' }]]),
    states: new Map([[unit, [{ name: unit, machineID: 'a', systemdActiveState: 'active' }]]]),
    machines: new Map([['a', { id: 'a', name: 'a', metadata: {} }]]),
  }
  const head = { phase: 'running', target: 1, good: 1, last: 1, touched: [], jobsDone: [], made: [] }
  const app = { name: 'shop', head, revisions: new Map([[1, running]]) }
  const after = (...file) => revisionOf(web(...file), { running })
  t.strictSame(touchedBy(app, after('b', { volumes: DATA }), view), [])
  t.strictSame(touchedBy(app, after('b', { volumes: DATA, scale: 2 }), view), ['web'])
  const changed = after('c', { volumes: DATA })
  const touched = touchedBy(app, changed, view)
  t.strictSame(
    changesBetween(running, changed, touched).map(({ name, detail }) => `${name}: ${detail}`),
    ['web-pre_start-1: runs again', 'web-pre_start-2: command', 'web: pre_start; stops first: it has data'],
  )
  const rolling = {
    ...app,
    head: { ...head, phase: 'rolling', target: 2, touched },
    revisions: app.revisions.set(2, changed),
  }
  const steps = () =>
    next(rolling, view, new Timers(rolling, 0)).steps.map(({ kind, unit }) => `${kind} ${unit}`)
  t.strictSame(steps(), [`destroy ${unit}`], 'a step must not change data that the old version has open')
  view.units.delete(unit)
  t.strictSame(steps(), [])
  view.states.delete(unit)
  t.strictSame(steps(), ['launch shop.web-pre_start-1.r2@1.service'])
})

t.test('a hook is in the revision and never in the unit, and its change is a new version', async t => {
  const hooks = secret => ({
    web: {
      post_start: [{ command: ['warm', secret], user: 'root', environment: { A: secret } }],
      pre_stop: [{ command: ['finish'] }],
    },
  })
  const running = revisionOf(hooks('marked'))
  const [web] = running.services
  t.strictSame(
    [web.postStart, web.preStop],
    [[{ Cmd: ['warm', 'marked'], User: 'root', Env: ['A=marked'] }], [{ Cmd: ['finish'] }]],
  )
  t.match(
    web.unit,
    'ExecStop=/usr/bin/sleep 3\nExecStop=-/usr/bin/appctl pre-stop %n\nExecStop=-/usr/bin/docker stop',
  )
  t.notMatch(web.unit, 'marked')
  const secret = revisionOf({
    web: { pre_stop: [{ command: ['a'], privileged: true, environment: { TOKEN: 'marked' } }] },
  })
  t.strictSame(rootReasons(secret.services[0], secret), ['a privileged pre_stop'])
  t.strictSame(shownLines(['bad marked'], { app: 'shop', service: 'web' }, secret.services[0]), [
    'bad $TOKEN',
  ])
  t.strictSame(changesBetween(running, revisionOf(hooks('other'), { running }), []), [
    { sign: '~', name: 'web', detail: 'post_start' },
  ])
})
