// An older Orlop never replaces a newer one, whichever command it is given.

import { cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { layReleased, releasedIsMissing } from '../../test/lib/released.ts'
import { create, holders, World } from '../../test/lib/servers/world.ts'
import { root } from '../place.ts'
import { ORLOP_VERSION } from '../version.ts'
import { apply } from './host/apply.ts'
import { settleBuilder } from './host/equip.ts'
import { survey } from './host/machines.ts'
import { recordOrlop } from './host/orlop.ts'
import { remove } from './host/remove.ts'
import { update } from './host/update.ts'
import { whyDowngrade } from './nightly/decide.ts'
import { firstReport, isOlderOrlop } from './order.ts'

const SURE = { isDryRun: false, isSure: true }
const UPDATE = { isNow: false, goesBack: false, isQuick: true, isSure: true }
const RUN = { run: { skipsRehearsal: true } }
const ORDER = '/var/lib/orlop-builder/cluster/builder.json'
const RECORD = '/var/lib/orlop/cluster/applied.json'
const TOO_OLD = /the cluster has Orlop \S+ \(commit 2{12}\), and this computer the older \S+ \(commit 1{12}\)/

/** `clusterOf` makes three machines with the Orlop of day 2. `as` gives a session the Orlop of another day. */
async function clusterOf(t, options = {}) {
  const folder = t.testdir()
  for (const day of [1, 2, 3]) {
    await mkdir(join(folder, `${day}/build/cli`), { recursive: true })
    await writeFile(join(folder, `${day}/build/cli/commit.txt`), `${`${day}`.repeat(40)} ${day * 86_400}\n`)
    for (const name of ['image', 'kernel-config', 'package.json'])
      await symlink(join(root, name), join(folder, `${day}/${name}`))
  }
  const world = new World(folder, 4)
  const plain = world.session.bind(world)
  const as = async day => ({ ...(await plain()), root: join(folder, `${day}`) })
  world.session = () => as(2)
  await create(world, [1, 2, 3], options)
  const edit = async (from, to) => {
    const file = join(folder, 'cluster/cluster.yml')
    await writeFile(file, (await readFile(file, 'utf8')).replace(from, to))
  }
  const stored = (at, file) => JSON.parse(world.at(at).files.get(file))
  /** `changes` returns the scripts of a command that do more than read. */
  const changes = async work => {
    const from = world.log.length
    await work()
    return world.log.slice(from).filter(line => !/survey|listing|asking| look$/.test(line))
  }
  return { world, folder, as, edit, stored, changes }
}

t.test('the order is by version, then by the date of the commit', async t => {
  const rising = [
    { version: '0.1.0', date: 8 },
    { version: '0.1.0', date: 9 },
    { version: '3.0.0', date: 9 },
    { version: '0.5.0', commitDate: 0, date: 9 },
    { version: '0.5.0', commitDate: 5, date: 7 },
    { version: '0.5.0', commitDate: 6, date: 1 },
    { version: '0.10.0', commitDate: 1, date: 1 },
  ]
  for (const [at, one] of rising.entries())
    t.strictSame(
      rising.map(other => isOlderOrlop(one, other)),
      rising.map((_, other) => at < other),
      JSON.stringify(one),
    )
})

t.test('a builder takes only a newer Orlop', async t => {
  const { as, stored } = await clusterOf(t)
  const after = async day => {
    const session = await as(day)
    await settleBuilder(session, await survey(session), RUN)
    return [stored(1, ORDER), stored(3, RECORD)].map(({ orlop }) => orlop.commit[0]).join()
  }
  t.strictSame([await after(1), await after(3), await after(2)], ['2,2', '3,3', '3,3'])
})

t.test('an older Orlop sets up no builder, and changes nothing', async t => {
  const { world, as, edit, changes } = await clusterOf(t)
  world.at(1).isDead = true
  for (const isDryRun of [true, false]) {
    const removing = async () => t.rejects(remove(await as(1), 'core-01', { ...SURE, isDryRun }), TOO_OLD)
    t.strictSame(await changes(removing), [], 'in place of a dead one')
  }
  await remove(await as(2), 'core-01', SURE)
  await edit('update-server: core-02', 'update-server: core-03')
  t.strictSame(await changes(async () => t.rejects(apply(await as(1), SURE), TOO_OLD)), [], 'by a move')
  await apply(await as(3), SURE)
  t.strictSame(holders(world), [3])
})

t.test('without a builder, an older Orlop makes no release', async t => {
  const { world, as, edit, stored, changes } = await clusterOf(t, { builder: 'here' })
  t.strictSame(await changes(async () => t.rejects(update(await as(1), UPDATE), TOO_OLD)), [])
  await edit('03:00-06:00', 'Sun 03:00-06:00')
  await apply(await as(1), SURE)
  t.equal(
    stored(2, RECORD).orlop.commit[0],
    '2',
    'it still applies a folder, and the record keeps the newer one',
  )

  /** `release` runs an update up to the signing of the channel, and `meanwhile` during its build. */
  const release = async (day, meanwhile = async () => {}) => {
    const session = await as(day)
    Object.assign(session.releases, {
      renew: async () => {},
      offered: async () => [],
      make: meanwhile,
      offer: () => Promise.reject(new Error(`offered, with ${stored(3, RECORD).orlop.commit[0]} on record`)),
    })
    await update(session, { ...UPDATE, skipsRehearsal: true })
  }
  await t.rejects(release(2), /offered, with 2 on record/)
  const colleague = async () => recordOrlop(await as(3), await survey(await as(3)), true)
  await t.rejects(release(2, colleague), /commit 3{12}.*no release was offered/)
  await edit('builder: here', 'builder: cluster')
  await t.rejects(apply(await as(2), SURE), /commit 3{12}/)
  t.strictSame(holders(world), [])
})

t.test("a nightly run does not go below the last release's commit", async t => {
  const orlop = { version: '0.5.0', date: 9, commit: 'abc', commitDate: 5 }
  const report = firstReport({ name: 'a', orlop }, 0, true)
  t.match(whyDowngrade(report, { orlop: { ...orlop, commitDate: 4 } }, []), 'has 0.5.0 (commit abc); run')
  t.equal(whyDowngrade(report, { orlop }, []), undefined)
})

t.test('the commands of release 9600a615 refuse by themselves', { skip: releasedIsMissing }, async t => {
  const old = await layReleased(join(t.testdir(), 'old'), '9600a615')
  const load = name => import(join(old, `build/cluster/${name}.ts`))
  const [{ Folder }, { update }, { apply }, { remove }, { grow }, equip, machines, { whyDowngrade }] =
    await Promise.all(
      ['folder', 'update', 'apply', 'remove', 'grow', 'equip', 'machines']
        .map(name => load(`host/${name}`))
        .concat(load('nightly/decide')),
    )
  for (const builder of ['cluster', 'here'])
    await t.test(`with "builder: ${builder}"`, async t => {
      const { as, folder, stored, changes } = await clusterOf(t, { builder })
      // The colleague has pulled the cluster's folder, but not Orlop.
      await cp(join(folder, 'cluster'), join(folder, 'clone'), { recursive: true })
      const clone = Object.assign(await Folder.read(join(folder, 'clone')), { trusted: async () => [''] })
      const session = { ...(await as(2)), root: old, folder: clone }
      const add = { servers: ['root@203.0.113.4'], disks: [], keyFiles: [], erase: ['203.0.113.4'] }
      const refusal = `Orlop: - the cluster has Orlop ${ORLOP_VERSION} (commit 222222222222), and yours is older`
      for (const [name, command] of Object.entries({
        update: () => update(session, UPDATE),
        apply: () => apply(session, SURE),
        remove: () => remove(session, 'core-01', SURE),
        add: () => grow(session, { ...add, refusals: async () => [] }),
      }))
        t.strictSame(await changes(() => t.rejects(command(), { message: refusal }, name)), [], name)
      if (builder === 'here') return

      await apply(session, { ...SURE, overrules: true })
      const before = stored(1, ORDER)
      await equip.settleBuilder(session, await machines.survey(session), RUN)
      t.strictSame(stored(1, ORDER).orlop, before.orlop, 'after --overrule, the builder keeps its Orlop')
      const released = { orlop: { version: '0.1.0', date: before.orlop.date + 1 } }
      t.match(
        whyDowngrade(firstReport(before, 0, true), released, []),
        'an older Orlop than the last release',
      )
    })
})

t.test(
  'a builder whose Orlop would ignore "hold" gets one that knows it, and only a run ends holds',
  async t => {
    const { world, as, edit, stored } = await clusterOf(t)
    const {
      orlop: { knowsHold: _, ...orlop },
      ...order
    } = stored(1, ORDER)
    world.at(1).files.set(ORDER, JSON.stringify({ ...order, orlop }))
    await edit('window:', 'hold: [linux]\nwindow:')
    await apply(await as(3), SURE)
    t.match(
      world.printed.join('\n'),
      `core-01 gets this computer's Orlop, because its own does not know "hold".`,
    )
    t.match(stored(1, ORDER), { hold: ['linux'], retry: 'none', orlop: { knowsHold: true, commit: /^3/ } })
    await edit('hold: [linux]', 'hold: []')
    await apply(await as(3), SURE)
    t.equal(stored(1, ORDER).hold, undefined)
    for (const [retriesAll, retry] of [
      [false, 'tested'],
      [true, 'all'],
    ]) {
      await settleBuilder(await as(3), await survey(await as(3)), {
        run: { skipsRehearsal: false, retriesAll },
      })
      t.equal(stored(1, ORDER).retry, retry)
    }
  },
)
