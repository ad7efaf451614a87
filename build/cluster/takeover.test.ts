import { appendFile, cp, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { disk, keyOf } from '../../test/lib/servers/reports.ts'
import { create, erased, members, World } from '../../test/lib/servers/world.ts'
import { apply } from './host/apply.ts'
import { remove } from './host/remove.ts'
import { Unreachable } from './host/shell.ts'

const SURE = { isDryRun: false, isSure: true }
const READS = ['look', 'survey']

const changes = (world, since = 0) =>
  world.log.slice(since).filter(line => !READS.includes(line.split(' ')[1]))

t.test('three servers become a cluster, and only the disks of the plan are erased', async t => {
  const world = new World(t.testdir(), 3)
  await create(world, [1, 2, 3])
  t.strictSame([erased(world), members(world), world.lock], [Array(3).fill('/dev/sda'), ['1', '2', '3'], []])
  const last = name => world.log.findLastIndex(line => line.endsWith(name))
  const firstErase = world.log.findIndex(line => line.endsWith(' installing'))
  for (const proof of ['checking the installation', 'asking for names and time', 'reading who has called'])
    t.ok(last(proof) > 0 && last(proof) < firstErase, `${proof} comes before any disk is erased`)
  const since = world.log.length
  await create(world, [1, 2, 3])
  t.strictSame(changes(world, since), [], 'typed again, it changes nothing')
})

t.test('no disk is erased unless every server has passed', async t => {
  const cases = [
    [
      'a firewall',
      server => Object.assign(server, { isFirewalled: true }),
      /no disk was erased.*core-01 and core-03 do not reach each other by 2382\/tcp and 2382\/udp/s,
    ],
    [
      'a disk that Orlop does not see',
      server => {
        const look = server.look.bind(server)
        server.look = () => ({
          ...look(),
          ...(server.state === 'memory' && { disks: { blockdevices: [disk('sda', { serial: 'S-sdb' })] } }),
        })
      },
      /core-03: Orlop does not find the disks of the plan.*no disk was erased/,
    ],
  ]
  for (const [name, spoil, message] of cases)
    await t.test(name, async t => {
      const world = new World(t.testdir(), 3)
      spoil(world.at(3))
      await t.rejects(create(world, [1, 2, 3]), { message })
      t.strictSame(erased(world), ['', '', ''])
    })
})

t.test('a disk that Orlop names differently is found by its serial', async t => {
  const world = new World(t.testdir(), 1)
  const look = world.at(1).look.bind(world.at(1))
  const swapped = { blockdevices: [disk('sda', { serial: 'S-sdb' }), disk('sdb', { serial: 'S-sda' })] }
  world.at(1).look = () => ({ ...look(), ...(world.at(1).state !== 'old' && { disks: swapped }) })
  await create(world, [1])
  t.strictSame(erased(world), ['/dev/sdb'])
})

t.test('nothing changes after a refusal, without --erase for each server, or with --dry-run', async t => {
  const world = new World(t.testdir(), 3)
  await t.rejects(create(world, [1, 2, 3], { erase: ['203.0.113.1', 'core-02'] }), {
    hint: /add --erase 203\.0\.113\.3$/,
  })
  await create(world, [1, 2, 3], { isDryRun: true })
  world.at(1).reports = { kexec: '1' }
  world.at(2).isDead = true
  world.at(3).reports = { memory: 'MemTotal: 500000 kB' }
  const message =
    /because:\n {2}core-02 .*timed out.*\n {2}core-01 .*kexec.*\n {2}core-03 .*memory.*\n {2}no Compose$/
  await t.rejects(create(world, [1, 2, 3], { refusals: async () => ['no Compose'] }), { message })
  t.strictSame(changes(world), [])
  t.ok((await world.session()).folder.isNew)
})

t.test('30 servers take no more rounds each than 3', async t => {
  const rounds = async count => {
    const world = new World(join(t.testdirName, String(count)), count)
    const numbers = Array.from({ length: count }, (_, at) => at + 1)
    await create(world, numbers, { isDryRun: true })
    const planned = Math.max(...numbers.map(number => world.at(number).rounds.splice(0).length))
    await create(world, numbers)
    return [planned, Math.max(...numbers.map(number => world.at(number).rounds.indexOf('survey')))]
  }
  t.testdir()
  t.strictSame(await rounds(30), await rounds(3))
})

t.test('a server that has gone back to its old system is taken over again', async t => {
  const world = new World(t.testdir(), 2)
  world.at(2).isFirewalled = true
  await t.rejects(create(world, [1, 2]), /no disk was erased/)
  Object.assign(world.at(2), { isFirewalled: false }).restart('old')
  await create(world, [1, 2])
  t.strictSame([erased(world), members(world)], [['/dev/sda', '/dev/sda'], ['1']])
})

t.test("remove keeps an app's home, and changes nothing without a majority", async t => {
  const world = new World(t.testdir(), 3)
  await create(world, [1, 2, 3])
  const since = world.log.length
  world.apps = [{ name: 'shop', home: { id: world.at(3).machineId, isUp: true } }]
  await t.rejects(remove(await world.session(), 'core-03', SURE), {
    message: /core-03 has the data of shop.*export shop > shop\.tar/s,
  })
  world.backups = { apps: [{ name: 'shop', last: {} }] }
  await t.rejects(remove(await world.session(), 'core-03', SURE), {
    message: /or move it:\n {4}orlop move shop core-01\n/,
  })
  world.at(2).isDead = true
  await t.rejects(
    remove(await world.session(), 'core-03', { ...SURE, losesData: true }),
    /the etcd of core-02 does not answer/,
  )
  world.at(3).isDead = true
  await t.rejects(remove(await world.session(), 'core-02', SURE), /no majority/)
  t.strictSame([...new Set(changes(world, since))], ['203.0.113.1 listing the apps'])
})

t.test('machines check for updates again when their update server has moved', async t => {
  const world = new World(t.testdir(), 4)
  const checks = () => world.log.filter(line => line.endsWith('checking for updates')).sort()
  await create(world, [1, 2, 3, 4])
  await remove(await world.session(), 'core-04', SURE)
  t.strictSame(checks(), [])
  world.at(1).isDead = true
  await remove(await world.session(), 'core-01', SURE)
  t.strictSame(checks(), ['203.0.113.2 checking for updates', '203.0.113.3 checking for updates'])
})

t.test('a cluster whose machines have lost etcd is not founded again', async t => {
  const world = new World(t.testdir(), 2)
  await create(world, [1])
  world
    .at(1)
    .restart('disk', new Map([...world.at(1).files].filter(([path]) => path.endsWith('cluster.json'))))
  await t.rejects(create(world, [1, 2]), /no majority/)
  t.strictSame([world.foundings, erased(world)], [1, ['/dev/sda', '']])
})

t.test('apply', async t => {
  const folder = t.testdir()
  const world = new World(folder, 3)
  const logins = join(folder, 'cluster/authorized_keys')
  const haveBob = () =>
    [1, 2, 3].filter(at => world.at(at).files.get('/var/lib/coreos-install/user_data').includes(keyOf('bob')))
  await create(world, [1, 2, 3])
  const own = await readFile(logins, 'utf8')
  await writeFile(logins, `${own}${keyOf('bob')} bob\n`)
  await apply(await world.session(), SURE)
  t.strictSame(haveBob(), [1, 2, 3])
  await cp(join(folder, 'cluster'), join(folder, 'old'), { recursive: true })

  await writeFile(logins, own)
  world.at(3).isDead = true
  await t.rejects(apply(await world.session(), SURE), /core-03 is unreachable/)
  t.strictSame(haveBob(), [3], 'a machine that is unreachable does not keep a key on the others')
  world.at(3).isDead = false
  await t.rejects(apply(await world.session('old'), SURE), {
    message: /has not seen that.*authorized_keys: \+ ssh-ed25519 \S+ bob$/s,
  })
  await apply(await world.session(), SURE)
  t.strictSame(haveBob(), [])

  const file = join(folder, 'cluster/cluster.yml')
  const settings = await readFile(file, 'utf8')
  await writeFile(file, settings.replace('address: 203.0.113.1', 'address: 203.0.113.9'))
  await t.rejects(
    apply(await world.session(), { ...SURE, overrules: true }),
    /core-01 has the address 203\.0\.113\.1/,
  )
  await writeFile(file, settings.replace(/ {2}core-03:.*/s, ''))
  await t.rejects(apply(await world.session(), SURE), /lacks core-03/)
  await writeFile(file, settings)

  await writeFile(logins, `${keyOf('bob')} bob\n`)
  await t.rejects(apply(await world.session(), SURE), /core-01 lets you in no more/)
  t.strictSame(haveBob(), [1], 'a lock-out stops at the first machine')
})

t.test('after a broken connection, a login from before the end of the change confirms nothing', async t => {
  const folder = t.testdir()
  const world = new World(folder, 1)
  await create(world, [1])
  await appendFile(join(folder, 'cluster/authorized_keys'), `${keyOf('bob')} bob\n`)
  const session = await world.session()
  const { machine } = session.reach
  let [hasBegun, isClosed] = [false, false]
  session.reach.machine = async (one, isOwn) => {
    const shell = await machine(one)
    let isLoggedIn = !isOwn
    return {
      async hangUp() {
        isLoggedIn = !isOwn
      },
      async run(script, options) {
        if (script.name === 'applying the configuration') {
          hasBegun = true
          throw new Unreachable(one.name, 'Broken pipe')
        }
        if (isClosed && !isLoggedIn) throw new Unreachable(one.name, 'Permission denied')
        isLoggedIn = true
        // The change goes on alone, and shuts the door behind the first new login.
        isClosed ||= hasBegun && isOwn
        return await shell.run(script, options)
      },
    }
  }
  const since = world.log.length
  await t.rejects(apply(session, SURE), /core-01 lets you in no more/)
  t.notMatch(changes(world, since).join('\n'), 'confirming')
})

t.test('a unit that outlasts the wait is named, and is no error', async t => {
  const folder = t.testdir()
  const world = new World(folder, 1)
  await create(world, [1])
  await appendFile(join(folder, 'cluster/authorized_keys'), `${keyOf('bob')} bob\n`)
  const session = await world.session()
  const { machine } = session.reach
  session.reach.machine = async one => {
    const shell = await machine(one)
    const run = async (script, options) =>
      (await shell.run(script, options)) +
      (script.name === 'applying the configuration' ? 'pending job: firewall.service\n' : '')
    return { ...shell, run }
  }
  await apply(session, SURE)
  t.match(world.printed.join('\n'), 'core-01: still waiting for firewall.service.')
})
