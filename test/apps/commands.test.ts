// The commands for apps against a scripted appd on a socket. A shell script stands for Compose.

import { readFile, writeFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { InstanceBody } from '#lib/apps/shapes.ts'
import { type Answer, app, instance, LOST, plan, Script, web } from './commands-script.ts'

const PLANNED = 'shop, revision 2\n  ~ web  environment: A\n'
const BEGUN = [{ result: app('preparing') }]
const BACK = { target: 1, good: 1 }
const ROLLBACK = { app: 'shop', revision: 1, from: 2, deployedAt: [0, 0], changes: [], notes: [] }
const FAILURE = {
  revision: 2,
  service: 'web',
  machine: 'core-01',
  reason: 'it exited 3 times',
  lines: ['\x1b[2Jboom'],
  mayHaveChangedData: true,
}

const script = await Script.open(t)
const fleetctl = (line: string | string[], ...answers: Answer[]) => script.run(line, answers)
const rolling = (...answers: Answer[]) => fleetctl('deploy --yes', plan(), BEGUN, ...answers)

t.test('a service may be called failure', async t => {
  const services = [web([], { name: 'failure', kind: 'job', wanted: 1, ready: 1 })]
  const seen = await rolling(app('rolling', { touched: ['failure'], services }), app('running', { good: 2 }))
  t.match(seen.out, /failure: done.*runs revision 2/s)
})

t.test('deploy plans, and tells each step once', async t => {
  const job = (instances: InstanceBody[], ready: number) =>
    web(instances, { name: 'job', kind: 'job', wanted: 1, ready })
  const old = [instance(1, 'passed', 1), instance(2, 'passed', 1)]
  const passed = [job([], 1), web([instance(1, 'passed'), instance(2, 'passed')])]
  const seen = await fleetctl(
    'deploy --scale web=2 --scale job= --data /srv/d -y',
    plan({ notes: ['a note'] }),
    BEGUN,
    app('rolling', { services: [job([instance(3, 'starting')], 0), web(old)] }),
    app('rolling', { services: [job([], 1), web([...old, instance(1, 'starting')])] }),
    app('watching', { services: passed }),
    app('running', { services: passed }),
  )
  const steps =
    'job: starting on core-03\njob: done\nweb: starting on core-01\nweb: healthy on core-01,core-02\n'
  t.strictSame(
    [seen.status, seen.out, seen.err],
    [0, `${PLANNED}note: a note\n${steps}shop runs revision 2\n`, ''],
  )
  const { project: _, ...sent } = seen.bodies[1]!
  const choices = { routes: {}, scale: { web: '2', job: '' }, data: ['/srv/d'] }
  t.strictSame(sent, { choices, pull: false, index: 41, images: { web: 'i' }, by: `unknown@${hostname()}` })
})

t.test('deploy stops before it changes anything', async t => {
  const ends = async (line: string, answer: Answer) => {
    const { status, out, err, asked } = await fleetctl(line, answer)
    t.strictSame(asked, [`POST /v1/apps/shop/${line.includes('--dry-run') ? 'dry-run' : 'plan'}`])
    return [status, out, err]
  }
  t.strictSame(await ends('deploy --dry-run', plan()), [0, PLANNED, ''])
  t.strictSame(await ends('deploy -y', plan({ changes: [] })), [0, 'shop: nothing to do\n', ''])
  t.strictSame(await ends('deploy -y', plan({ refusals: ['a', 'b'] })), [
    1,
    '',
    'a\nb\nNothing was changed.\n',
  ])
  t.strictSame(await ends('deploy -y', [{ error: { code: 409, message: 'busy' } }]), [1, '', 'busy\n'])
  t.match((await ends('deploy -y', LOST))[2], /^appd does not answer.*coreos\.mesh\.secret.*release.*\n$/)
})

t.test('wrong usage asks nobody', async t => {
  const lines = ['deploy', 'undeploy shop', 'deploy -y --json', 'deploy -y --scale web', 'deploy -y -p=']
  lines.push(
    'deploy -y --home a --restore a --empty',
    'deploy -y --home a --restore=',
    'deploy -y --send=',
    'deploy -y --data a --empty-data ./a',
    'rollback shop 0',
    'apps a b',
  )
  lines.push(
    'logs',
    'exec shop web',
    'exec shop web --',
    'export shop a -o b',
    `export shop ${script.folder}`,
  )
  lines.push('apps --endpoint=https://127.0.0.1:49153')
  for (const line of lines) {
    const { status, asked, err } = await fleetctl(line, 500)
    t.strictSame([status, asked, err.split('\n').length], [2, [], 2], line)
  }
})

t.test('a roll-out that does not end at its revision is a failure', async t => {
  const failed = await rolling(
    app('returning', { ...BACK, failure: FAILURE }),
    app('running', { ...BACK, failure: FAILURE }),
  )
  t.equal(failed.status, 1)
  t.match(
    failed.out,
    /core-01: it exited 3 times\. Its last lines:\n {2}\\x1b\[2Jboom\nnote: .*\nrolling back.*\nshop is back at revision 1\n$/,
  )
  t.match(await rolling(app('returning', BACK), app('running', BACK)), {
    status: 1,
    out: /somebody is rolling the app back/,
  })
  t.match(await rolling(app('running', { target: 3, good: 3 })), { status: 1, out: /is at revision 3/ })
  t.match(await rolling(app('failed', { good: 0, failure: FAILURE })), {
    status: 1,
    out: /boom.*fleetctl logs shop/s,
  })
  t.match(await rolling(404), { status: 1, out: /is removed/ })
  const again = [
    app('running'),
    ROLLBACK,
    app('preparing', { good: 2 }),
    app('running', { failure: FAILURE }),
  ]
  t.equal(
    (await fleetctl('rollback shop 2', ...again)).status,
    1,
    'the running revision fails to start again',
  )
})

t.test('a unit without a machine is told only with a reason', async t => {
  const homeless = (why: string) =>
    app('rolling', { services: [web([{ ...instance(1, 'waiting'), machine: undefined }], { why })] })
  const { out } = await rolling(
    homeless('waits for a machine'),
    homeless('no machine has disk=ssd'),
    app('running'),
  )
  t.equal(out, `${PLANNED}web: no machine has disk=ssd\nshop runs revision 2\n`)
})

t.test('a roll-out that waits for a health check shows its output once', async t => {
  const why = 'starts on core-01: the container is not healthy yet: recovering'
  const waiting = app('rolling', { services: [web([instance(1, 'starting')])] })
  const read = { ...waiting, services: [web([instance(1, 'starting')], { why })] }
  const { status, out, asked } = await rolling(waiting, waiting, read, waiting, read, app('running'))
  t.strictSame([status, out.split('\n').filter(line => line.includes('healthy'))], [0, [`web: ${why}`]])
  t.equal(asked.filter(line => line === 'GET /v1/apps/shop').length, 2)
})

t.test('a lost connection is retried within a bound, but a change is not sent twice', async t => {
  t.match(await rolling(LOST, 503, LOST, app('running')), {
    status: 0,
    err: /^.*trying again\nappd answers again\n$/,
  })
  const away = await rolling(LOST)
  t.strictSame([away.status, Math.round(away.ms / 60_000)], [1, 5])
  const unsure = await fleetctl('deploy -y', plan(), [{ progress: '' }])
  t.match(unsure, { status: 1, err: /whether the change has begun/, asked: { length: 2 } })
})

t.test('a plan waits a minute for a cluster that is electing a leader', async t => {
  t.match(await fleetctl('deploy -y', 503, 503, plan(), BEGUN, app('running')), {
    status: 0,
    err: /^error 503; trying again\n$/,
  })
  const { status, ms, err, asked } = await fleetctl('deploy -y', 503)
  t.strictSame(
    [status, Math.round(ms / 60_000), err, [...new Set(asked)]],
    [1, 1, 'error 503; trying again\nerror 503. Nothing was changed.\n', ['POST /v1/apps/shop/plan']],
  )
})

t.test('seeds go up after the plan', async t => {
  const upload = { machineId: 'id3', upload: 'u' }
  const seeds = [{ source: join(script.folder, 'compose.yaml'), path: '/srv/b' }]
  const { status, asked, bodies } = await fleetctl(
    'deploy -y --no-block --home core-03',
    plan({ seeds }),
    upload,
    BEGUN,
  )
  t.strictSame(
    [status, asked[1], bodies[1]?.seed],
    [0, 'POST /v1/uploads?machine=core-03', { ...upload, isRestore: false }],
  )
})

t.test('rollback and undeploy wait for their end', async t => {
  const turned = await fleetctl(
    'rollback shop',
    app('rolling'),
    ROLLBACK,
    app('returning', BACK),
    app('running', BACK),
  )
  t.strictSame([turned.status, turned.out], [0, 'rolling back to revision 1\nshop runs revision 1\n'])
  const home = { id: 'id2', name: 'core-02', isUp: true }
  const removing = [app('running', { home }), app('removing', { home })]
  const kept = await fleetctl('undeploy -y shop', ...removing, app('removed', { home }))
  t.strictSame(
    [kept.status, kept.out, kept.asked[1]],
    [0, 'shop is removed; its data stays on core-02\n', 'DELETE /v1/apps/shop'],
  )
  const gone = await fleetctl('undeploy shop --delete-data -y', ...removing, 404)
  t.strictSame([gone.status, gone.asked[1]], [0, 'DELETE /v1/apps/shop?data=delete'])
})

t.test(
  'an older appd, which has neither route, rolls back only as shown and pulls for no dry run',
  async t => {
    const runs = app('running', { before: 1, services: [web([])] })
    const shown =
      "shop, from revision 2 back to 1\nnote: this machine's appd is too old to say which services, ports and routes change: all become as in that revision\n"
    const questions = ['GET /v1/apps/shop', 'POST /v1/apps/shop/rollback-plan']
    const dry = await fleetctl('rollback shop --dry-run --yes', runs, 404)
    t.strictSame([dry.status, dry.out, dry.asked], [0, shown, questions])
    const done = await fleetctl('rollback shop', runs, 404, runs, app('running', BACK))
    t.strictSame([done.status, done.err, done.bodies.at(-1)], [0, shown, { revision: 1 }])
    const late = await fleetctl('rollback shop', runs, 404, app('running', { good: 3, target: 3, before: 2 }))
    t.strictSame([late.status, late.asked], [1, [...questions, questions[0]]])

    const imagesOf = async (line: string, now: Answer) =>
      (await fleetctl(line, 404, now, plan())).bodies[1].images
    const standIn = { web: { reference: 'nginx', volumes: [], hasHealthCheck: false, startPeriodMs: 0 } }
    t.strictSame(await imagesOf('deploy --dry-run', 404), standIn, 'a new app')
    t.strictSame(await imagesOf('deploy --dry-run --pull', runs), standIn)
    t.strictSame(await imagesOf('deploy --dry-run', runs), {}, 'the image that runs needs no pull')
  },
)

t.test('apps says what is down, and why', async t => {
  const services = [
    web([], { name: 'db', wanted: 1, why: 'waits for core-02' }),
    web([instance(1, 'passed'), instance(3, 'passed')]),
  ]
  const shop = app('running', { services, home: { id: 'id2', name: 'core-02', isUp: false } })
  t.strictSame((await fleetctl('apps shop', shop, 404)).out.split('\n'), [
    'shop: revision 2, running, 1 of 2 services is down',
    'SERVICE  READY  MACHINES         WHY',
    'db       0/1    -                waits for core-02',
    'web      2/2    core-01,core-03',
    'data: on core-02, which is unreachable',
    'revisions: 1, 2',
    '',
  ])
  t.match(
    (await fleetctl('apps shop', shop, { apps: [{ name: 'shop', last: { at: 0 } }] })).out,
    /unreachable\nlast backup: 1970-01-01 00:00 UTC\. .*: fleetctl restore shop\n/,
  )
  const all = await fleetctl('apps', { apps: [shop], unreadable: [{ name: 'x', reason: 'no JSON' }] })
  t.match(all.out, /\nshop +2 +core-02 +running, 1 of 2.*\nx .*no JSON\n$/)
  const odd = app('running', { waiting: '\x9b\u202e\n' })
  const { out } = await fleetctl('apps shop --json', odd)
  t.strictSame([JSON.parse(out), /[^\n -~]/.test(out)], [odd, false])
})

t.test('logs reads each unit through an appd of an older release, and takes up new instances', async t => {
  const at = (...instances: InstanceBody[]) => app('running', { services: [web(instances)] })
  const once = await fleetctl(
    'logs shop',
    at(instance(1, 'passed'), instance(2, 'passed'), instance(3, 'passed')),
  )
  const lines = (index: number, count: number) =>
    `web.${index} | ${count} of shop.web.r2@${index}.service on id${index}\nweb.${index} |\nweb.${index} | a\tb\\x1b\\u2028c\n`
  const err = `the machine that answers runs an older release, and may lack lines; update it, or use fleetctl journal --ssh UNIT
core-02: id2 is unreachable; its lines are missing
`
  t.strictSame([once.status, once.out, once.err], [1, lines(1, 20) + lines(3, 20), err])
  const [first, second] = [at(instance(1, 'passed')), at(instance(1, 'passed'), instance(3, 'starting'))]
  const followed = await fleetctl(
    'logs -f -n 5 shop web',
    first,
    script.after(lines(1, 5), second),
    script.after(lines(3, 1000), 404),
  )
  t.strictSame([followed.status, followed.out], [0, lines(1, 5) + lines(3, 1000)])
  await script.journalsClosed()
  t.match(await fleetctl('logs shop wbe', first), { status: 1, err: 'no service "wbe"; ' })
})

t.test('exec quotes each word, and passes the status on', async t => {
  const shop = app('running', { services: [web([instance(1, 'failed'), instance(2, 'passed')])] })
  const { status, ran } = await fleetctl(['exec', 'shop', 'web', 'echo', "it's $A", '', '--help'], shop)
  t.strictSame(
    [status, ...ran.slice(-3)],
    [7, 'core@10.0.0.2', '--', `docker exec -i shop.web.r2.2 echo 'it'\\''s $A' '' --help`],
  )
  const here = await fleetctl(
    'exec shop web -- ls',
    app('running', { services: [web([instance(9, 'passed')])] }),
  )
  t.strictSame(here.ran, ['docker', 'exec', '-i', 'shop.web.r2.9', 'ls'])
  t.match((await fleetctl('exec --index 0 shop web ls', shop)).ran.at(-1), 'shop.web.r2.2 ls')
  t.match(await fleetctl('exec --index 1 shop web ls', shop), { status: 1, err: 'web.1 does not run' })
})

t.test('short names of the commands for units keep their meaning', async t => {
  for (const [short, name] of Object.entries({
    d: 'destroy',
    e: 'events',
    lo: 'load',
    r: 'restart',
    un: 'unload',
    dep: 'deploy',
  }))
    t.match((await fleetctl(`help ${short}`)).out, `fleetctl ${name} - `)
})

t.test('the flags about data reach appd, and unused files are always named', async t => {
  const { bodies, out } = await fleetctl(
    'deploy -y --abandon a --send /b --empty-data /c --share d',
    plan({ changes: [], reminders: ['unused'] }),
  )
  t.strictSame([bodies[0].abandon, bodies[0].send, bodies[0].emptyData], [['a'], ['/b'], ['/c']])
  t.strictSame(bodies[0].share, ['d'])
  t.equal(out, 'shop: nothing to do\nnote: unused\n')
  t.strictSame(
    (await fleetctl('rollback --abandon a shop', app('running'), ROLLBACK, app('running'))).bodies,
    [{ abandon: ['a'] }, { abandon: ['a'], plan: ROLLBACK }],
  )
})

t.test('a broken export leaves the earlier one', async t => {
  const file = join(script.folder, 'shop.tar')
  await writeFile(file, 'earlier')
  const { status } = await fleetctl(['export', 'shop', file], {})
  t.strictSame([status, await readFile(file, 'utf8')], [1, 'earlier'])
})

t.test('apps shows what it can, and says what it cannot read unless appd is older', async t => {
  const shop = app('running', { home: { id: 'id2', name: 'core-02', isUp: false } })
  const older = await fleetctl('apps shop', shop, 404)
  t.strictSame([older.status, older.err], [0, ''])
  script.trafficStatus = 500
  t.teardown(() => Object.assign(script, { trafficStatus: 404 }))
  const { status, out, err } = await fleetctl('apps shop', shop, 503)
  t.strictSame(
    [status, out, err],
    [0, older.out, "cannot read the routes' requests: error 500\ncannot read the backups: error 503\n"],
  )
  t.equal((await fleetctl('apps', 503)).err, 'error 503\n')
})

t.test("a deploy shows the home's bytes, each line once", async t => {
  const quiet = app('preparing')
  const [a, b] = ['db:1: 2.0 MB', 'db:1: 7.5 MB'].map(line => ({ ...quiet, pulls: [line] }))
  const { out } = await rolling(quiet, a!, quiet, a!, quiet, b!, app('running'))
  t.equal(out, `${PLANNED}  db:1: 2.0 MB\n  db:1: 7.5 MB\nshop runs revision 2\n`)
})
