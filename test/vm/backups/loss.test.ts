// Three machines: a move under load, a planned update, and the death of the machine with the data.

import { join } from 'node:path'
import t from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { Ntfy } from '../../lib/ntfy.ts'
import { Lab, MACHINES } from '../apps/lab.ts'
import { machineFolder } from '../lib/guest.ts'
import { keptCluster } from '../lib/kept.ts'
import { Releases } from '../lib/releases.ts'
import { POSTGRES_SERVICE, Postgres } from './rows.ts'
import { backUp, installBackup, isBetween, runInOrder, untilBackups } from './steps.ts'

const MESSAGE_MS_MAX = 20 * 60_000
const NEXT = '0.2.0'

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  // The release is built while the processors are free.
  const releases = await Releases.open(join(await machineFolder(t), 'releases'))
  t.teardown(() => releases.close())
  await releases.offerWith(NEXT, ['backup'])
  const { orlop, image } = await keptCluster(t)
  const [lab, ntfy] = [await Lab.open(orlop.home), await Ntfy.start()]
  t.teardown(() => ntfy.close())
  const postgres = await Postgres.through(lab, 'core-01')
  const writer = postgres.writer(250)
  t.teardown(() => writer.stop())
  // The first message is the test of `alerts --to`.
  const messages = async () => (await ntfy.messages('shop')).slice(1).map(({ message }) => message)
  const databases = () => lab.lines('docker ps -q --filter name=shop.db | sed "s/.*/$(hostname)/"')
  let tally: number[]

  await runInOrder(t, {
    async 'an unchanged file is backed up to another machine'(t) {
      await installBackup(lab, MACHINES)
      await lab.write({
        'shop/compose.yaml': JSON.stringify({ services: { db: POSTGRES_SERVICE }, volumes: { db: {} } }),
      })
      t.match(await lab.shown('backups', '--on', 'core-03'), /^0 /)
      t.match(await lab.shown('deploy', '--yes', '--home', 'core-02', 'shop/compose.yaml'), /^0 /)
      const { on, test } = await untilBackups(lab, 'shop', 'the first test', ({ test }) => test)
      t.strictSame([on.name, test.services], ['core-03', { db: 'passed' }])
      t.match(await lab.shown('alerts', '--to', ntfy.url('shop', HOST_FROM_GUEST), '--name', 'shop'), /^0 /)
    },
    async 'a move under load loses no row'(t) {
      await writer.start()
      const before = writer.acknowledged
      t.match(await lab.shown('move', '--yes', 'shop', 'core-03'), /^0 .*db: healthy on core-03, the home/s)
      await writer.more(10)
      await writer.stop()
      t.comment(
        `${writer.acknowledged - before} rows meanwhile; none was taken for ${Math.round(writer.longestGapMs / 1000)} s`,
      )
      isBetween(t, await postgres.tally(), writer.acknowledged, writer.acknowledged + 1, 'after the move')
      t.match(await lab.shown('backups', '--on', 'core-02'), /^0 /)
    },
    async 'a planned update of the home gives no alert'(t) {
      t.match(await lab.script('core-03', releases.installScript(NEXT)), 'NEED_REBOOT')
      await lab.until('shop', 'its stop', ({ services }) => services[0].ready === 0)
      await lab.untilReady('shop')
      t.equal(await lab.script('core-03', '. /etc/os-release; echo $VERSION_ID'), `${NEXT}\n`)
      await orlop.until('the end of its troubles', async () => {
        const { open, pending } = JSON.parse(
          (await lab.run('alerts', '--json')).out || '{"open":[],"pending":[0]}',
        )
        return open.length > 0 || pending.length === 0
      })
      t.match(await lab.shown('alerts'), /^0 /)
      t.strictSame(await messages(), [])
    },
    async 'the home dies: one message, one command, and the rows of the last backup'(t) {
      await writer.start()
      const [before, number, after] = [writer.acknowledged, await backUp(lab, 'shop'), writer.acknowledged]
      await lab.said('backups', 'shop', '--every', '168h')
      await writer.more(20)
      const diedAt = performance.now()
      await orlop.shown('halt', '--force', 'core-03')
      await writer.stop()
      await ntfy.awaitMessage('shop', /core-03/, MESSAGE_MS_MAX)
      const [message] = await messages()
      t.comment(`after ${Math.round((performance.now() - diedAt) / 1000)} s:\n${message}`)
      t.match(
        message,
        /^core-03 has been unreachable since .* It has the data of shop\nshop: db is down\. Its last backup is of .*: fleetctl restore shop$/,
      )
      const said = await lab.shown(...message.split(': fleetctl ')[1].split(' '), '--yes')
      t.match(
        said,
        new RegExp(
          `^0 shop will be restored to .* \\(backup ${number}, revision 1\\), on core-02.*shop runs revision 1\n`,
          's',
        ),
      )
      tally = await postgres.tally()
      isBetween(t, tally, before, after + 1, `of ${writer.acknowledged} in all`)
      t.equal((await messages()).length, 1)
    },
    async 'the old home returns, and starts no second database'(t) {
      await orlop.shown('up', 'core-03', '--image', image)
      await lab.untilListed()
      const { machines } = await untilBackups(
        lab,
        'shop',
        'the old data',
        (_, body) => body.machines[2]?.old.length,
      ).then(async () => JSON.parse((await lab.run('backups', '--json')).out))
      t.match(machines[2].old, [{ path: /shop_db\/_data\.orlop-old-\d+$/, isHeld: false }])
      t.strictSame(await databases(), ['core-02'])
      const linesOf = async (boot: number) =>
        Number(await lab.script('core-03', `journalctl -q -b ${boot} -u "shop.db.*" | wc -l`))
      t.strictSame([(await linesOf(-1)) > 0, await linesOf(0)], [true, 0], 'not for a moment')
      t.strictSame(await postgres.tally(), tally)
      t.match(await lab.shown('backups'), /^0 .*core-03 has old data of shop/s)
    },
  })
})
