// Which machine builds, and who has keys that are valid.

import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { create, erased, holders, World } from '../../test/lib/servers/world.ts'
import { apply } from './host/apply.ts'
import { remove } from './host/remove.ts'

const SURE = { isDryRun: false, isSure: true }

function worldOf(t, ...memoryMib) {
  const world = new World(t.testdir(), memoryMib.length)
  for (const [at, mib] of memoryMib.entries()) world.at(at + 1).memoryKib = mib * 1000
  const edit = async (from, to) => {
    const file = join(t.testdirName, 'cluster/cluster.yml')
    await writeFile(file, (await readFile(file, 'utf8')).replace(from, to))
    await apply(await world.session(), SURE)
  }
  return { world, edit }
}

t.test('the server with most memory builds, and the next one after it', async t => {
  const { world } = worldOf(t, 1024, 8192, 2048, 4096)
  await create(world, [1, 2, 3])
  t.strictSame([holders(world), world.hasReport], [[2], true])
  await create(world, [4])
  await remove(await world.session(), 'core-01', SURE)
  t.strictSame([holders(world), world.keys], [[2], 1], 'other machines come and go without a change')
  world.at(2).isDead = true
  await remove(await world.session(), 'core-02', SURE)
  t.strictSame([holders(world), world.keys], [[4], 2], "the dead one's keys are revoked")
  t.equal(
    world.log.findLast(line => !line.endsWith(' survey')),
    '203.0.113.4 starting the builder',
  )
})

t.test('servers that are too small are refused before anything is erased', async t => {
  const { world } = worldOf(t, 1024, 1024)
  await t.rejects(create(world, [1, 2]), /core-01, core-02 cannot build the updates.*--builder here/)
  t.strictSame(erased(world), ['', ''])
  await create(world, [1, 2], { builder: 'here' })
  t.strictSame([holders(world), world.hasReport], [[], false], 'no machine gets a key')
})

t.test('a cluster that loses its only large machine says so, and gets a builder again', async t => {
  const { world, edit } = worldOf(t, 2048, 1024, 1024, 2048)
  await create(world, [1, 2, 3])
  await remove(await world.session(), 'core-01', SURE)
  t.match(world.printed.join('\n'), 'FIXES THEN ARRIVE ONLY BY THAT COMMAND')
  t.strictSame([holders(world), world.keys, world.hasReport], [[], 2, false])
  await create(world, [4])
  await t.rejects(edit('builder: here', 'builder: cluster'), /core-02 cannot build the updates/)
  const { name } = (await world.session()).folder.settings.machines.at(-1)
  await edit('update-server: core-02', `update-server: ${name}`)
  t.strictSame([holders(world), world.keys, world.hasReport], [[4], 2, true])
})

t.test('apply replaces the keys when a machine is to lose them, and only then', async t => {
  const { world, edit } = worldOf(t, 2048, 2048, 2048)
  await create(world, [1, 2, 3])
  await edit('03:00-06:00', 'Sun 03:00-06:00')
  t.strictSame([holders(world), world.keys], [[1], 1])
  await apply(await world.session(), { ...SURE, rotates: true })
  t.strictSame([holders(world), world.keys], [[1], 2])
  await edit('update-server: core-01', 'update-server: core-03')
  t.strictSame([holders(world), world.keys, world.at(1).keys], [[3], 3, undefined])
  world.at(3).isDead = true
  await t.rejects(edit('builder: cluster', 'builder: here'), /core-03 is unreachable/)
  t.strictSame([holders(world), world.keys, world.hasReport], [[], 4, false], 'also one that is unreachable')
  world.at(3).isDead = false
  await apply(await world.session(), SURE)
  t.strictSame([world.at(3).keys, world.keys], [undefined, 4])
})
