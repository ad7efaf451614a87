// `orlop cluster remove` resets a machine, so each of its guards is tried through the command line.

import t from 'tap'
import { changesIn, dryRun, proveSteps, refuses } from '../../../test/lib/servers/guards.ts'
import { erasing, failing, Rig } from '../../../test/lib/servers/rig.ts'
import { members } from '../../../test/lib/servers/world.ts'

const three = await Rig.created(t, 3, '', 1)
const homeOn = (rig, number, more = {}) => [
  { name: 'shop', home: { id: rig.world.at(number).machineId, isUp: true }, ...more },
]
const wasReset = rig => [1, 2, 3].filter(number => rig.world.at(number).files.size === 0)
const at = (pattern, act) => ({ before: step => (pattern.test(step) ? act() : undefined) })

t.test('each step before the reset fails once', async t => {
  const rig = await proveSteps(t, three, 'remove', 'remove core-03', { answer: 'remove core-03' })
  t.strictSame([wasReset(rig), members(rig.world)], [[3], ['1']])
})

t.test('each step before the keys of a dead builder are revoked fails once', async t => {
  const start = three.copy()
  start.world.at(1).isDead = true
  const rig = await proveSteps(t, start, 'remove-builder', 'remove core-01 --yes', {
    failsOn: /^(here|core-02): (?!survey)/,
  })
  t.strictSame([wasReset(rig), rig.served(2).offers], [[], ['2026.101.0']])
})

t.test('the plan says what is lost', async t => {
  const rig = three.copy()
  rig.world.backups = { apps: [{ name: 'shop', on: { id: rig.world.at(3).machineId } }, { name: 'blog' }] }
  t.strictSame(await dryRun(t, rig, 'remove core-03'), [
    'core-03 is drained, shut out and reset: ALL ITS DATA IS DELETED.',
    'etcd then has one member, and no failover. The mesh gets a new secret.',
    'core-03 has the backups of shop. THEY ARE LOST; `orlop backups --on MACHINE` moves them first.',
    'Delete the DNS records for 203.0.113.3 first, or visitors are sent there.',
  ])
})

t.test('it takes --yes, or the name of the machine at a terminal', async t => {
  await refuses(t, three, 'remove core-03', /no terminal to ask at; add --yes/)
  await refuses(t, three, 'remove core-03 --lose-data', /no terminal to ask at/)
  for (const answer of ['', 'yes', 'remove', 'remove core-02', 'remove core-03 not'])
    await refuses(t, three, 'remove core-03', /^nothing was changed$/, { answer })
  await refuses(t, three, 'remove core-0 --yes', /has no machine 'core-0'/)
  await refuses(t, three, 'remove core-03 core-02 --yes', /wrong number of operands/)
})

t.test("an app's home stays without --lose-data, and so does a machine that may be one", async t => {
  const rig = three.copy()
  for (const more of [{}, { phase: 'removed' }, { home: { id: rig.world.at(3).machineId, isUp: false } }]) {
    rig.world.apps = [{ name: 'blog' }, ...homeOn(rig, 3, more)]
    await refuses(t, rig, 'remove core-03 --yes', /core-03 has the data of shop/)
    await refuses(t, rig, 'remove core-03 --dry-run', /core-03 has the data of shop/)
  }
  rig.world.at(3).isDead = true
  await refuses(t, rig, 'remove core-03 --yes', /core-03 has the data of shop/)
  for (const said of ['', '{}', 'Bad gateway', '{"apps":[],"unreadable":["shop"]}'])
    await refuses(
      t,
      three,
      'remove core-03 --yes',
      /cannot tell which apps/,
      at(/listing the apps/, () => said),
    )
  rig.world.at(3).isDead = false
  await rig.must('remove core-03 --yes --lose-data', failing(/listing the apps/))
  t.strictSame(wasReset(rig), [3])
})

t.test('what changes while it waits for the lock is not removed', async t => {
  let rig = three.copy()
  const meanwhile = act => at(/holding the reboot lock/, () => void act())
  await refuses(
    t,
    rig,
    'remove core-03 --yes',
    /has the data of shop/,
    meanwhile(() => Object.assign(rig.world, { apps: homeOn(rig, 3) })),
  )
  rig = three.copy()
  rig.world.at(3).isDead = true
  await refuses(
    t,
    rig,
    'remove core-03 --yes',
    /answers again, and would be reset/,
    meanwhile(() => Object.assign(rig.world.at(3), { isDead: false })),
  )
  rig = three.copy()
  await refuses(
    t,
    rig,
    'remove core-03 --yes',
    /answers no more/,
    meanwhile(() => Object.assign(rig.world.at(3), { isDead: true })),
  )
  rig = three.copy()
  const colleague = three.copy()
  colleague.edit('cluster.yml', '03:00', '02:00')
  await colleague.must('apply --yes')
  const applied = meanwhile(() => Object.assign(rig.world.at(1), { files: colleague.world.at(1).files }))
  await refuses(t, rig, 'remove core-03 --yes', /has not seen that/, applied)
  await refuses(t, rig, 'remove core-03 --dry-run', /has not seen that/)
})

t.test('it keeps the majority', async t => {
  const rig = three.copy()
  rig.world.at(2).isDead = true
  await refuses(t, rig, 'remove core-03 --yes --lose-data', /the etcd of core-02 does not answer/)
  rig.world.at(3).isDead = true
  await refuses(t, rig, 'remove core-03 --yes --lose-data', /no majority/)
  await refuses(t, rig, 'remove core-01 --yes --lose-data', /no majority/)
  rig.world.at(1).isDead = true
  await refuses(t, rig, 'remove core-01 --yes --lose-data', /no machine answers.*When the majority is lost/)
  const two = await Rig.created(t, 2)
  two.world.at(2).isDead = true
  await refuses(t, two, 'remove core-01 --yes', /no other machine answers; core-02: .*remove it first/)
})

t.test("a server at the machine's address that is another one is never reset", async t => {
  for (const [from, to] of [
    ['0123456789abcdef', 'fedcba9876543210'],
    ['core-03', 'core-09'],
  ]) {
    const rig = three.copy()
    const { files } = rig.world.at(3)
    files.set('/etc/orlop/cluster.json', files.get('/etc/orlop/cluster.json').replace(from, to))
    const { steps } = await rig.must('remove core-03 --yes')
    t.strictSame(
      changesIn(steps).filter(step => step.startsWith('core-03')),
      [],
      to,
    )
  }
})

t.test('a builder goes only with a folder that its successor can build', async t => {
  const rig = three.copy()
  rig.edit('cluster.yml', 'ingress', 'ingres')
  await refuses(t, rig, 'remove core-01 --yes', /there is no extension 'ingres'/)
})

t.test('a server that was never installed leaves the folder only when the user agrees', async t => {
  const rig = three.copy()
  t.match((await rig.type(`add ${erasing(4)}`, failing(/loading the kernel/))).error, /it has failed/)
  await dryRun(t, rig, 'remove core-04')
  await refuses(t, rig, 'remove core-04', /^nothing was changed$/, { answer: 'no' })
  t.strictSame(changesIn((await rig.must('remove core-04')).steps), [])
  await refuses(t, rig, 'remove core-04', /has no machine/)
})

t.test('a change of members that was cut off is ended only after a question', async t => {
  const rig = three.copy()
  await rig.must('remove core-03 --yes')
  t.match((await rig.type('remove core-01 --yes', failing(/promote/))).error, /it has failed/)
  t.strictSame(members(rig.world), ['1', '2?'])
  await dryRun(t, rig, 'remove core-01')
  await refuses(t, rig, 'remove core-01', /no terminal to ask at/)
  await rig.must('remove core-01 --yes')
  t.strictSame(members(rig.world), ['2'])
})

t.test('a dead update server does not keep another machine from going', async t => {
  const rig = three.copy()
  await rig.must(`add ${erasing(4)}`)
  rig.world.at(1).isDead = true
  await rig.must('remove core-04 --yes')
  t.strictSame([wasReset(rig), rig.world.at(4).files.size, members(rig.world)], [[], 0, ['1', '2', '3']])
})

t.test('the heartbeat of each new member is prolonged as soon as its etcd stops', async t => {
  const rig = three.copy()
  await rig.must('remove core-02 --yes')
  const { steps } = await rig.must('add core@203.0.113.2 --erase 203.0.113.2')
  const next = steps.filter((_, at) => steps[at - 1]?.includes('setting up etcd (stop'))
  const idOf = (last: number) => Buffer.from(`203.0.113.${last}`.padEnd(16)).toString('hex')
  t.strictSame(
    next,
    [3, 2].map(last => `core-01: prolonging a machine's heartbeat (${idOf(last)})`),
  )
})

t.test('a heartbeat that cannot be prolonged is named, and the machine is added', async t => {
  const rig = three.copy()
  await rig.must('remove core-02 --yes')
  const { notes } = await rig.must('add core@203.0.113.2 --erase 203.0.113.2', {
    before: step => (step.includes('prolonging') ? 'Key not found\n' : undefined),
  })
  t.ok(notes.includes('The units of core-03 may restart, as its heartbeat was not prolonged: Key not found'))
  t.strictSame(members(rig.world).length, 3)
})

t.test('a member is taken out of etcd through one that stays', async t => {
  const { steps } = await three.copy().must('remove core-01 --yes')
  t.match(
    steps.filter(step => step.includes("changing etcd's members")),
    [/^core-02/, /^core-02/],
  )
})
