import { join } from 'node:path'
import t from 'tap'
import { patience } from '../../test/lib/pace.ts'
import { create, erased, holders, Killed, members, World } from '../../test/lib/servers/world.ts'
import { apply } from './host/apply.ts'
import { remove } from './host/remove.ts'

t.setTimeout(patience(240_000))

const SURE = { isDryRun: false, isSure: true }

/** `killedEverywhere` kills a command after its first script, after its second, and so on, each time in a new world. */
async function killedEverywhere(t, count, before, command, judge) {
  const outcomes = new Set()
  for (let fuse = 1; ; fuse++) {
    const world = new World(join(t.testdirName, String(fuse)), count)
    await before(world)
    world.fuse = fuse
    const isKilled = await command(world).then(
      () => false,
      error => error instanceof Killed || Promise.reject(error),
    )
    world.fuse = Number.POSITIVE_INFINITY
    if (isKilled) await command(world, true)
    outcomes.add(JSON.stringify(await judge(world)))
    if (!isKilled) return { kills: fuse - 1, outcomes: [...outcomes].map(one => JSON.parse(one)) }
  }
}

t.test('create is killed after each script, typed again, and ends well', async t => {
  t.testdir()
  const judge = world => [
    erased(world),
    members(world),
    world.foundings,
    holders(world),
    new Set([...world.servers.values()].map(one => one.secret)).size,
  ]
  const { kills, outcomes } = await killedEverywhere(
    t,
    3,
    () => {},
    world => create(world, [1, 2, 3]),
    judge,
  )
  t.ok(kills > 100, `${kills} kills`)
  t.strictSame(outcomes, [[Array(3).fill('/dev/sda'), ['1', '2', '3'], 1, [1], 1]])
})

t.test('remove is killed after each script, typed again, and ends well', async t => {
  const cases = [
    ['the only member', 2, false, ['2']],
    ['one of three', 3, false, ['2']],
    ['a dead member, which holds the reboot lock', 4, true, ['2', '3', '4']],
  ]
  for (const [name, count, isDead, left] of cases)
    await t.test(name, async t => {
      t.testdir()
      const before = async world => {
        await create(world, [1, 2, 3, 4].slice(0, count))
        Object.assign(world.at(1), { isDead })
        if (isDead) world.lock = [world.at(1).machineId]
      }
      const command = async (world, isAgain) => {
        const session = await world.session()
        if (!isAgain || session.folder.settings.machines.length === count)
          await remove(session, 'core-01', SURE)
        // `status` asks for this, if the command has ended after the folder has changed.
        else await apply(session, SURE)
      }
      const judge = async world => [
        members(world),
        world.hasMajority(),
        (await world.session()).folder.settings.updateServer,
        world.at(1).files.size === 0,
        holders(world),
      ]
      t.strictSame((await killedEverywhere(t, count, before, command, judge)).outcomes, [
        [left, true, 'core-02', !isDead, [2]],
      ])
    })
})
