// `fleetctl logs` against appd's real routes, on real journal files.

import { rm } from 'node:fs/promises'
import { text } from 'node:stream/consumers'
import t, { type Test } from 'tap'
import type { LogQuery, LogRecord } from '#lib/apps/logs/shapes.ts'
import { open } from '../../daemons/apps/api/host/call.ts'
import { LogReader } from '../../daemons/apps/logs/reader.ts'
import { SystemdUnits } from '../../daemons/fleet/api/host/logs.ts'
import { JournalPrograms } from '../compat/lib/journals.ts'
import { openOriginals } from '../compat/lib/programs.ts'
import { until } from '../fleet/lib/live.ts'
import { patience } from '../lib/pace.ts'
import { app, instance, web } from './commands-script.ts'
import { LogCluster, type Written } from './lib/log-cluster.ts'

t.setTimeout(patience(120_000))
const programs = new JournalPrograms(await openOriginals())
t.teardown(() => programs.close())

const [OLD, ONE, TWO] = ['shop.web.r1@1.service', 'shop.web.r2@1.service', 'shop.web.r2@2.service']
const SHOP = app('running', { services: [web([instance(1, 'passed'), instance(2, 'passed')])] })
const DROPPED = { MESSAGE_ID: 'a596d6fe7bfa4994828e72309e95d61e', _TRANSPORT: 'driver' }
const NEVER = new AbortController().signal

const linesOf = (...lines: string[]): string => lines.map(line => `${line}\n`).join('')
/** A journal gives a whole batch of lines one time. */
const many = (second: number, unit: string, count: number, padding = ''): Written[] =>
  Array.from({ length: count }, (_, at) => [second + Math.floor(at / 7) / 1e4, unit, `${at}${padding}`])

async function clusterOf(t: Test, body = SHOP): Promise<LogCluster> {
  const cluster = await LogCluster.open(programs, body)
  t.teardown(() => cluster.close())
  await cluster.start(1)
  await cluster.start(2)
  return cluster
}

t.test('the lines of all revisions, jobs, machines and proxies come by time', async t => {
  const cluster = await clusterOf(t)
  await cluster.write(1, '', [
    [1, OLD, 'old'],
    [2, 'sshd.service', 'not of an app'],
    [3, 'shop2.web.r1@1.service', 'of another app'],
    [8, OLD, 'shop.web.r1.1'],
    [8, OLD, 'Error response from daemon: No such container: shop.web.r1.1'],
    [8, 'init.scope', 'Started', { _PID: '1', _SYSTEMD_CGROUP: '/init.scope', UNIT: ONE }],
  ])
  await cluster.write(1, 'app-shop', [
    [5.000007, ONE, 'new \x1b[2J\x9b'],
    [10, 'journald.service', `Suppressed 512 messages from ${ONE}`, DROPPED],
    [11, ONE, `Suppressed 9 messages from ${TWO}`],
  ])
  await cluster.write(2, 'app-shop', [
    [4, 'shop.migrate.r2@1.service', 'migrated'],
    [6, TWO, 'two\nlines'],
  ])
  await cluster.write(2, 'proxy', [
    [7, 'ingress.service', 'shop.web 503'],
    [8, 'ingress.service', 'shop2.web 200'],
    [9, 'ingress.service', 'shop.webmail 200'],
  ])
  const logs = (line: string) => cluster.logs(line).ended
  t.strictSame(await logs('shop'), {
    status: 0,
    err: '',
    out: linesOf(
      'web.1 r1      | old',
      'migrate.1     | migrated',
      'web.1 r2      | new \\x1b[2J\\x9b',
      'web.2 r2      | two',
      'web.2 r2      | lines',
      'proxy@core-02 | shop.web 503',
      'proxy@core-02 | shop.webmail 200',
      'web.1 r2      | (512 lines came too fast, and journald has dropped them)',
      `web.1 r2      | Suppressed 9 messages from ${TWO}`,
    ),
  })
  t.equal(
    (await logs('-n 1 --until 2026-01-31T12:00:09Z shop web')).out,
    linesOf(
      'web.1 r1      | old',
      'web.1 r2      | new \\x1b[2J\\x9b',
      'web.2 r2      | two',
      'web.2 r2      | lines',
      'proxy@core-02 | shop.web 503',
    ),
    'the echoes do not count as lines',
  )
  const window = '--since 2026-01-31T12:00:05.000007Z --until 2026-01-31T13:00:05.5+01:00'
  t.equal((await logs(`-t ${window} shop`)).out, 'web.1 | 2026-01-31T12:00:05.000007Z new \\x1b[2J\\x9b\n')
  const json = (await logs('--json --since 1769860805 --until 1769860807 shop')).out
  const ofWeb = { source: 'instance', service: 'web', revision: 2 }
  t.strictSame(
    json
      .trimEnd()
      .split('\n')
      .map(line => JSON.parse(line)),
    [
      {
        time: '2026-01-31T12:00:05.000007Z',
        machine: 'core-01',
        ...ofWeb,
        instance: 1,
        unit: ONE,
        text: 'new \x1b[2J\x9b',
      },
      {
        time: '2026-01-31T12:00:06.000000Z',
        machine: 'core-02',
        ...ofWeb,
        instance: 2,
        unit: TWO,
        text: 'two\nlines',
      },
      {
        time: '2026-01-31T12:00:07.000000Z',
        machine: 'core-02',
        source: 'proxy',
        service: 'web',
        text: 'shop.web 503',
      },
    ],
  )
  t.notMatch(json, /[^\n -~]/)
  t.strictSame(await logs('shop migrate'), { status: 0, out: 'migrate.1 | migrated\n', err: '' })
  t.strictSame(await logs('-n 0 shop'), { status: 0, out: '', err: '' })
  t.strictSame(await logs('shop migarte'), {
    status: 1,
    out: '',
    err: 'shop has no service "migarte"; did you mean migrate?\n',
  })
  t.equal((await logs('shop x')).err, 'shop has no service "x"; it has: migrate, web\n')

  await t.test('the readers of one unit find its namespace', async t => {
    const peer = { name: 'core-01', socketPath: cluster.socketOf(1) }
    t.match(await text(await open(peer, 'GET', `/v1/units/${ONE}/journal?lines=1`)), 'Suppressed 9')
    let shown = ''
    for await (const piece of await open(peer, 'GET', `/v1/machines/id1/journal/${ONE}?lines=2`)) {
      shown += piece
      if (shown.split('\n').length > 2) break
    }
    t.match(shown, /Started.*\n.*Suppressed 9/)
    const units = new SystemdUnits({
      isUser: false,
      journal: { directory: `${cluster.folderOf(1, '')}/..`, namespaces: [''] },
    })
    t.strictSame(
      await Array.fromAsync(units.journal(ONE, { lines: 2, follow: false, output: 'cat' }, NEVER)),
      ['Started', `Suppressed 9 messages from ${TWO}`],
    )
  })

  await t.test('bad requests are refused, and not with the 404 of a missing route', async t => {
    const ask = (path: string) =>
      open({ name: '', socketPath: cluster.socketOf(1) }, 'GET', `/v1/machines/${path}`)
    await t.rejects(ask('id1/logs/..%2Fx?source=app'), { status: 400 })
    for (const query of ['', 'source=app&lines=1000000', 'source=app&since=-1', 'source=app&after=x'])
      await t.rejects(ask(`id2/logs/shop?${query}`), { status: 422 }, query)
  })
})

t.test('a flood is not read on the way to the last lines of others', async t => {
  const cluster = await clusterOf(t)
  await cluster.write(1, 'app-shop', [...many(1, OLD, 30), ...many(2, ONE, 3000), ...many(3, TWO, 2)])
  await cluster.write(1, 'proxy', [
    [1, 'ingress.service', 'shop.web 503'],
    ...many(2, 'ingress.service', 10_000),
  ])
  const journal = cluster.journalOf(1)
  let read = 0
  const counting = {
    values: journal.values.bind(journal),
    async *entries(options: Parameters<typeof journal.entries>[0]) {
      for await (const entry of journal.entries(options)) {
        read++
        yield entry
      }
    },
  }
  const ask = (query: LogQuery) => Array.fromAsync(new LogReader(counting, 'shop', query, NEVER).records())
  const textsOf = (records: LogRecord[]) => records.flatMap(one => (one.kind === 'line' ? one.text : []))
  t.strictSame(textsOf(await ask({ source: 'app', lines: 3 })), [
    '27',
    '28',
    '29',
    '2997',
    '2998',
    '2999',
    '0',
    '1',
  ])
  t.equal(read, 17, 'the end, and each line twice')
  t.strictSame(textsOf(await ask({ source: 'proxy', lines: 3 })), [])
  t.strictSame(textsOf(await ask({ source: 'proxy', since: 0 })), ['shop.web 503'])

  for (const lines of [3, undefined]) {
    const [begin, ...whole] = await ask({ source: 'app', lines })
    await cluster.write(1, 'app-shop', many(lines ? 4 : 5, TWO, 5))
    for (const at of [0, 4, whole.length - 1]) {
      const [{ end }, { cursor }] = [begin as { end: string }, whole[at] as { cursor: string }]
      const rest = await ask({ source: 'app', lines, end, after: cursor })
      t.equal(
        textsOf(rest).join(),
        textsOf(whole.slice(at + 1)).join(),
        `it goes on after line ${at} of ${lines}`,
      )
    }
  }
})

t.test('a connection that breaks among the earlier lines loses and repeats none', async t => {
  const cluster = await clusterOf(t)
  // These are more than the sockets hold.
  const written = many(1, TWO, 1500, 'x'.repeat(2000))
  await cluster.write(2, 'app-shop', written)
  let cut: Promise<void> | undefined
  const { seen, ended } = cluster.logs('-f -n 1499 shop', () => {
    cut ??= cluster.stop(2)
  })
  await until(() => seen.err !== '')
  t.notMatch(seen.out, '| 1499x')
  await cut
  await cluster.write(2, 'app-shop', [[2, TWO, 'later']])
  await cluster.start(2)
  await until(() => seen.out.endsWith('later\n'))
  cluster.change(app('removed'))
  const wanted = linesOf(...written.slice(1).map(([, , line]) => `web.2 | ${line}`), 'web.2 | later')
  t.ok((await ended).out === wanted)
})

t.test('-f takes up new instances and machines, and goes on after a lost connection', async t => {
  const cluster = await clusterOf(t)
  await cluster.write(2, 'app-shop', many(1, TWO, 3))
  const { seen, ended } = cluster.logs('-f -n 1 shop web')
  const printed = (line: string) => until(() => seen.out.endsWith(`| ${line}\n`))
  await printed('2')
  await cluster.write(1, 'app-shop', [
    [2, 'shop.db.r1@1.service', 'of another service'],
    [3, 'shop.web.r3@1.service', 'a new namespace'],
  ])
  await printed('a new namespace')

  await cluster.stop(2)
  await until(() => seen.err !== '')
  await cluster.write(2, 'app-shop', [[4, TWO, 'meanwhile']])
  await cluster.start(2)
  await printed('meanwhile')

  await cluster.stop(1)
  await cluster.write(2, 'app-shop', [[5, TWO, 'without the first']])
  await cluster.start(1)
  await printed('without the first')

  await cluster.stop(2)
  await rm(cluster.folderOf(2, 'app-shop'), { recursive: true })
  await cluster.write(2, 'app-shop', [[6, TWO, 'after a gap']])
  await cluster.start(2)
  await printed('after a gap')

  // The seconds of `write` count from a fixed day.
  const now = Date.now() / 1000 - 1_769_860_800
  await cluster.write(3, 'app-shop', [
    [7, 'shop.web.r3@3.service', 'before the command'],
    [now, 'shop.web.r3@3.service', 'a new machine'],
  ])
  await cluster.start(3)
  cluster.change(app('running', { services: [web([instance(3, 'passed', 3)])] }))
  await printed('a new machine')
  cluster.change(app('removed'))
  const { status, out, err } = await ended
  t.equal(
    out,
    linesOf(
      'web.2 | 2',
      'web.1 r3 | a new namespace',
      'web.2 r2 | meanwhile',
      'web.2 r2 | without the first',
      'web.2 r2 | after a gap',
      'web.3 r3 | a new machine',
    ),
  )
  t.match(err, /^core-02: .*; trying again\ncore-02 answers again\n/)
  t.strictSame(
    [status, err.match(/.*deleted.*/g)],
    [0, ['core-02 has deleted old lines meanwhile, so some may be missing']],
  )
})

t.test('a machine that is away is named, and an old one gives what it can', async t => {
  const instances = [1, 2, 3, 4].map(index => instance(index, 'passed'))
  const agent = web([], { name: 'agent', kind: 'global' })
  const cluster = await clusterOf(t, app('running', { services: [agent, web(instances)] }))
  await cluster.start(3, { isOld: true })
  await cluster.stop(2)
  await cluster.write(1, 'app-shop', [
    [1, ONE, 'here'],
    [2, 'shop.agent.r1@1.service', 'everywhere'],
  ])
  await cluster.write(3, '', [
    [3, 'shop.web.r2@3.service', 'old'],
    [4, 'shop.web.r2@3.service', 'shop.web.r2.3'],
  ])
  const { status, out, err } = await cluster.logs('shop').ended
  t.strictSame(
    [status, out],
    [1, linesOf('web.3         | old', 'web.1         | here', 'agent.core-01 | everywhere')],
  )
  t.match(err.split('\n'), [
    /^core-04 is unreachable; its lines are missing$/,
    /^core-02: appd on core-02 does not answer: .*; its lines are missing$/,
    /^core-03 runs an older release, and may lack lines; /,
    /^$/,
  ])
  await cluster.start(2)
  await cluster.start(4)
  t.equal((await cluster.logs('shop').ended).status, 0)
  const timed = await cluster.logs('--since 0 shop web').ended
  t.strictSame([timed.status, timed.out], [1, 'web.1 | here\n'])
  t.match(timed.err, /^core-03 runs an older release, and cannot select lines by time; .*\n$/)
})
