// Three machines: the power of the home is cut under load, and its database comes back by itself.

import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { Ntfy } from '../../lib/ntfy.ts'
import { patience } from '../../lib/pace.ts'
import { Lab, MACHINES } from '../apps/lab.ts'
import { keptCluster } from '../lib/kept.ts'
import { MARIADB_SERVICE, openMariadb, serveMariadb } from './mariadb.ts'
import { POSTGRES_SERVICE, Postgres } from './rows.ts'
import { backUp, installBackup, isBetween, runInOrder, untilBackups } from './steps.ts'

const WAIT_MS = 3 * 60_000
const BACK_MS_MAX = WAIT_MS + patience(3 * 60_000)
const LOST_MS_MAX = 2_000
const MESSAGE_MS_MAX = 10 * 60_000
const seconds = (ms: number): string => `${(ms / 1000).toFixed(ms < 10_000 ? 2 : 0)} s`

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  const { orlop, image, laboratory } = await keptCluster(t)
  const [lab, ntfy] = [await Lab.open(orlop.home), await Ntfy.start()]
  t.teardown(() => ntfy.close())
  const [postgres, mariadb] = [await Postgres.through(lab, 'core-01'), await openMariadb(lab, 'core-01')]
  const [writer, blogger] = [postgres.writer(100), mariadb.writer(100)]
  t.teardown(() => Promise.all([writer.stop(), blogger.stop()]))
  const about = async (app: string) =>
    (await ntfy.messages('shop'))
      .flatMap(({ message }) => message.split('\n'))
      .filter(line => new RegExp(`^(Resolved: )?${app}\\b`).test(line))
  const deploy = async (app: string, db: object) => {
    await lab.write({ [`${app}/compose.yaml`]: JSON.stringify({ services: { db }, volumes: { db: {} } }) })
    return await lab.shown('deploy', '--yes', '--home', 'core-02', `${app}/compose.yaml`)
  }
  const untilReady = (app: string) =>
    lab.until(app, 'its failover', ({ failover }) => failover?.state === 'ready')
  /** Nothing asks the machines meanwhile but this client. */
  const cutUntil = async (t, client, answer: () => Promise<unknown>) => {
    await orlop.shown('halt', '--force', 'core-02')
    await client.stop()
    const diedAt = client.times.at(-1)
    while ((await answer()) === undefined && performance.now() - diedAt < 2 * BACK_MS_MAX) await pause(2_000)
    const ms = performance.now() - diedAt
    t.ok(ms <= BACK_MS_MAX, `it serves after ${seconds(ms)}, of ${seconds(BACK_MS_MAX)} at most`)
    t.comment(
      (await lab.lines('journalctl -q -b -u appd --since -10min --no-pager', ['core-01', 'core-03'])).join(
        '\n',
      ),
    )
  }
  const bringBack = async (t, app: string) => {
    await orlop.shown('up', 'core-02', '--image', image)
    await lab.untilListed()
    const oldOf = ({ machines }) =>
      machines?.find(({ name }) => name === 'core-02')?.old.find(one => one.app === app)
    await untilBackups(lab, app, 'the old data', (_, body) => oldOf(body))
    t.match(oldOf(JSON.parse((await lab.run('backups', '--json')).out)), {
      path: /_data\.orlop-old-\d+$/,
      isHeld: false,
    })
    const linesOf = async (boot: number) =>
      Number(await lab.script('core-02', `journalctl -q -b ${boot} -u "${app}.db.*" 2>/dev/null | wc -l`))
    t.strictSame([(await linesOf(-1)) > 0, await linesOf(0)], [true, 0], 'it has started nothing')
  }
  let tally: number[]

  await runInOrder(t, {
    async 'one command sets failover for an unchanged file'(t) {
      await installBackup(lab, MACHINES)
      t.match(await lab.shown('backups', '--on', 'core-03'), /^0 /)
      t.match(await deploy('shop', POSTGRES_SERVICE), /^0 .*backups shop --failover 5m/s)
      t.match(await lab.shown('backups', 'shop', '--failover', '3m'), /^0 /)
      t.match(await lab.shown('alerts', '--to', ntfy.url('shop', HOST_FROM_GUEST), '--name', 'shop'), /^0 /)
      await untilBackups(
        lab,
        'shop',
        'the first test, and the log',
        ({ test, loss }) => test && loss?.isLogCurrent,
      )
      await untilReady('shop')
      t.match(await lab.shown('backups', 'shop'), /^0 .*\nfailover: after 3m, to core-03\n/s)
    },
    async 'PostgreSQL is back in time, has lost at most two seconds, and passes pg_amcheck'(t) {
      await writer.start()
      await writer.more(100)
      await lab.shown('backups')
      await writer.more(50)
      await cutUntil(t, writer, () => postgres.tally(1).catch(() => undefined))
      tally = await postgres.tally()
      isBetween(t, tally, 1, writer.acknowledged + 1, 'rows')
      const lostMs = writer.times.at(-1)! - (writer.times[tally[1] - 1] ?? writer.times.at(-1)!)
      t.ok(
        lostMs <= LOST_MS_MAX,
        `${tally[1]} of ${writer.acknowledged} acknowledged rows: ${seconds(lostMs)} are lost`,
      )
      const checked = await postgres.amcheck()
      t.match(checked, /^0 +[1-9]\d+\/\d+ relations \(100%\)/, `pg_amcheck: ${checked}`)
    },
    async 'one message says so, and the old home returns and starts nothing'(t) {
      await ntfy.awaitMessage('shop', /has failed over/, MESSAGE_MS_MAX)
      await bringBack(t, 'shop')
      const messages = await about('shop')
      t.comment((await ntfy.messages('shop')).map(({ message }) => message).join('\n--\n'))
      t.match(
        messages.join('\n'),
        /^shop has failed over from core-02 to core-03\. Its PostgreSQL data is of \d\d:\d\d:\d\d UTC, and its other data of \d\d:\d\d UTC\. Later writes stay on core-02[^\n]*$/,
      )
      t.strictSame(await postgres.tally(), tally)
      t.match(await lab.shown('undeploy', '--yes', 'shop'), /^0 /)
    },
    async 'MariaDB is back in time, with the rows of its last backup'(t) {
      await serveMariadb(t, lab, laboratory, ['core-02', 'core-03'])
      t.match(await lab.shown('backups', '--failover', '3m'), /^0 /)
      t.match(await deploy('blog', MARIADB_SERVICE), /^0 /)
      await untilBackups(lab, 'blog', 'the first test', ({ test }) => test)
      await untilReady('blog')
      await blogger.start()
      const before = blogger.acknowledged
      await backUp(lab, 'blog')
      const after = blogger.acknowledged
      await blogger.more(50)
      const count = () =>
        mariadb.ask('select count(*), max(id), (select sum(balance) from accounts) from notes')
      await cutUntil(t, blogger, count)
      isBetween(
        t,
        (await count())!.split('\t').map(Number),
        before,
        after + 1,
        `of ${blogger.acknowledged} in all`,
      )
      t.match(
        await mariadb.ask('check table notes, accounts extended'),
        /^notes.notes\t.*\tOK\nnotes.accounts\t.*\tOK$/,
      )
    },
    async 'one message says so, and its old home starts nothing either'(t) {
      await ntfy.awaitMessage('shop', /blog has failed over/, MESSAGE_MS_MAX)
      await bringBack(t, 'blog')
      t.match(
        (await about('blog')).join('\n'),
        /^blog has failed over from core-02 to core-03\. Its data is of \d\d:\d\d UTC\. [^\n]*$/,
      )
    },
  })
})
