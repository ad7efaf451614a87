// `orlop cluster rekey`, and a cluster whose root key is lost. The update agent's own code says what machines accept.

import { cpSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { accepted, releaseFix, servedBy } from '../../../test/lib/servers/agent.ts'
import { changesIn, dryRun, proveSteps, refuses } from '../../../test/lib/servers/guards.ts'
import { keyOf } from '../../../test/lib/servers/reports.ts'
import { erasing, failing, Rig } from '../../../test/lib/servers/rig.ts'
import { members } from '../../../test/lib/servers/world.ts'

const [FIRST, SECOND] = ['2026.101.0', '2026.101.1']
const BOTH = `${FIRST} ${SECOND}`
const REFUSED = 'channel/amd64/stable.json has 0 of the 1 required signatures'
const STORED = '/var/lib/update_engine/root.json'

const owner = await Rig.created(t, 3, '', 1)
const old = servedBy(owner, 1)

/** `lost` returns the cluster as a new computer finds it, with only a clone of the folder. */
function lost(from = owner) {
  const rig = from.copy()
  for (const place of ['keys', 'releases']) rmSync(join(rig.top, place), { recursive: true })
  return rig
}
const onAll = async (rig, files, numbers = [1, 2, 3]) => [
  ...new Set(await Promise.all(numbers.map(number => accepted(rig, number, files)))),
]
const aboutKeys = async rig =>
  (await rig.must('status')).printed.filter(line => /\bkeys?\b|no builder/.test(line))

t.test('each step fails once; then the old keys are refused, and the next release is taken', async t => {
  t.strictSame(await onAll(owner, old), [FIRST])
  const start = lost()
  const rig = await proveSteps(t, start, 'rekey', 'rekey', {
    answer: 'rekey',
    failsOn: /^(here|core-0[12]):/,
  })
  t.strictSame(await onAll(rig, old), [REFUSED])
  t.strictSame(await onAll(rig, servedBy(rig, 1)), [FIRST], 'the release for a roll-back is signed again')
  await releaseFix(rig, 1)
  t.strictSame(await onAll(rig, servedBy(rig, 1)), [BOTH])
  t.strictSame(await aboutKeys(rig), [])
  t.strictSame(changesIn((await rig.must('apply --yes')).steps), [], 'nothing is left to do')
})

t.test('the plan, and the question', async t => {
  const rig = lost()
  rig.world.at(3).isDead = true
  t.strictSame(
    (await rig.type('rekey --dry-run')).printed.map(line => line.replace(/Orlop .*/, 'Orlop X.')),
    [
      'This computer makes a new root key and new signing keys, in keys/development. Old keys there are kept.',
      'The new root key goes to core-01, core-02. WHAT THE OLD KEYS SIGN IS THEN REFUSED, also on other computers that have them.',
      'The old keys stay valid on core-03, until `orlop cluster apply` gets an answer there.',
      'core-01 gets the new signing keys, and makes its next release with them.',
      'core-01 builds with Orlop X.',
      'The mesh gets a new secret.',
    ],
  )
  await refuses(t, rig, 'rekey', /no terminal to ask at; add --yes/)
  await refuses(t, rig, 'rekey', /^nothing was changed$/, { answer: 'yes' })
  for (const number of [1, 2]) rig.world.at(number).isDead = true
  await refuses(t, rig, 'rekey --yes', /no machine answers/)
})

t.test('cut off between its changes, it is ended by `rekey` or by `apply`', async t => {
  const start = lost()
  const steps = (await start.copy().must('rekey --yes')).steps
  const cuts = new Set(steps.filter(step => /resign|sending the channel|root key|the builder \(/.test(step)))
  for (const [at, cut] of [...cuts].entries()) {
    const rig = start.copy()
    let isOver = false
    const before = step => {
      isOver ||= step === cut
      if (isOver) failing(/./).before(step)
    }
    t.match((await rig.type('rekey --yes', { before })).error, /it has failed/, cut)
    await rig.must(at % 2 === 0 ? 'rekey --yes' : 'apply --yes')
    const told = (await rig.must('status')).printed.some(line => /^problem: .*rekey` was cut off/.test(line))
    t.equal(told, at % 2 === 1, "only `rekey` replaces the mesh's secret, and `status` says so")
    await releaseFix(rig, 1)
    t.strictSame([await onAll(rig, old), await onAll(rig, servedBy(rig, 1))], [[REFUSED], [BOTH]], cut)
  }
})

t.test('a dead builder is removed without the key, and `rekey` makes the next one', async t => {
  const rig = lost()
  rig.world.at(1).isDead = true
  const exposed =
    'the signing keys on the disk of core-01 are still valid, and no fix arrives, until you run `orlop cluster apply` on a computer that has the root key, or `orlop cluster rekey`'
  t.strictSame((await dryRun(t, rig, 'remove core-01')).slice(2, 4), [
    'core-02 then serves the updates, and builds them once it has keys.',
    `THIS COMPUTER LACKS THE ROOT KEY, so ${exposed}.`,
  ])
  await rig.must('remove core-01 --yes')
  t.strictSame(members(rig.world), ['2'])
  t.strictSame(await aboutKeys(rig), [
    "note: this computer lacks the cluster's root key; copy keys/development from a computer that has it, or make new keys with `orlop cluster rekey`",
    `problem: ${exposed}`,
  ])
  await refuses(t, rig, 'update', /keys on the disk of core-01 are still valid/)
  rig.edit('authorized_keys', /$/, `${keyOf('bob')} bob\n`)
  t.equal((await rig.must('apply --yes')).printed.at(-1), `Note that ${exposed}.`, 'logins can still change')

  const found = rig.copy()
  cpSync(join(owner.top, 'keys'), join(found.top, 'keys'), { recursive: true })
  for (const [one, line] of [
    [rig, 'rekey --yes'],
    [found, 'apply --yes'],
  ]) {
    await one.must(line)
    await releaseFix(one, 2)
    t.strictSame(await onAll(one, servedBy(one, 2), [2, 3]), [SECOND], line)
    t.strictSame([await onAll(one, old, [2, 3]), await aboutKeys(one)], [[REFUSED], []])
  }
})

t.test("`add` is refused at once while the machines' release is lost with its builder", async t => {
  const rig = owner.copy()
  const runs = version => [1, 2, 3].map(number => Object.assign(rig.world.at(number), { version }))
  runs(await releaseFix(rig, 1))
  rig.world.at(1).isDead = true
  await rig.must('remove core-01 --yes')
  const lacks = `has release ${SECOND}; run \`orlop cluster update --now\` first \\(nothing`
  await refuses(t, rig, `add ${erasing(4)} --dry-run`, new RegExp(lacks))
  rig.debian.upload('sudo', 0, false)
  runs(await releaseFix(rig, 2))
  await rig.must(`add ${erasing(4)}`)
})

t.test('a folder without its list of keys is told where a copy is', async t => {
  const rig = owner.copy()
  rmSync(join(rig.top, 'cluster/keys'), { recursive: true })
  await refuses(t, rig, 'apply --yes', /cluster\/keys\/root is missing; .*copy keys\/development\/root there/)
  cpSync(join(rig.top, 'keys/development/root'), join(rig.top, 'cluster/keys/root'), { recursive: true })
  t.strictSame((await rig.must('apply --yes')).printed, ['The machines are as the folder says.'])
})

t.test('a removal without the key that is given up leaves the builder at work', async t => {
  const rig = lost()
  t.match((await rig.type('remove core-01 --yes', failing(/applying/))).error, /it has failed/)
  t.match((await rig.must('update')).printed.at(-1), /up to date/)
})

t.test(
  'without the key and a machine that could build, the cluster stops waiting for nightly runs',
  async t => {
    const rig = lost()
    for (const number of [2, 3]) rig.world.at(number).memoryKib = 1_000_000
    t.match(
      (await rig.must('remove core-01 --yes')).printed.join(),
      /ONLY BY THAT COMMAND.*LACKS THE ROOT KEY/s,
    )
    t.equal(rig.world.hasReport, false)
    cpSync(join(owner.top, 'keys'), join(rig.top, 'keys'), { recursive: true })
    await rig.must('apply --yes')
    t.strictSame(
      [await onAll(rig, servedBy(rig, 2), [2, 3]), await onAll(rig, old, [2, 3])],
      [[FIRST], [REFUSED]],
    )
  },
)

t.test(
  'a forgotten passphrase is told the way out, and the old keys stay; the folder need not have any',
  async t => {
    const rig = lost()
    rmSync(join(rig.top, 'cluster/keys'), { recursive: true })
    t.match((await rig.type('rekey --yes')).error, /must be protected by a passphrase/)
    rig.passphrase = 'one that is forgotten'
    await rig.must('rekey --yes')
    t.strictSame(await onAll(rig, servedBy(rig, 1)), [FIRST])
    const oldKey = () => readFileSync(join(rig.top, 'keys/development/private/root-1.key'), 'utf8')
    const [key, served] = [oldKey(), new Map(servedBy(rig, 1))]
    rig.passphrase = 'another one'
    for (const line of ['remove core-01 --yes', 'apply --yes --rotate'])
      await refuses(
        t,
        rig,
        line,
        /does not open .*; if the passphrase is lost, `orlop cluster rekey` makes new keys/,
      )
    await rig.must('rekey --yes')
    t.strictSame(
      [oldKey(), await onAll(rig, served), await onAll(rig, servedBy(rig, 1))],
      [key, [REFUSED], [FIRST]],
    )
  },
)

t.test('`rekey` may also come before the dead builder is removed', async t => {
  const rig = lost()
  rig.world.at(1).isDead = true
  t.match((await rig.type('rekey --yes')).error, /core-01 is unreachable.*the others have the new root key/)
  t.strictSame(await onAll(rig, old, [2, 3]), [REFUSED])
  await rig.must('remove core-01 --yes')
  await releaseFix(rig, 2)
  t.strictSame(await onAll(rig, servedBy(rig, 2), [2, 3]), [SECOND])
})

t.test('a machine that was away gets the root key from `apply`, which needs no private key', async t => {
  const rig = lost()
  rig.world.at(3).isDead = true
  await rig.type('rekey --yes')
  const colleague = lost(rig)
  colleague.world.at(3).isDead = false
  t.match(await aboutKeys(colleague), [
    /^note/,
    'problem: core-03 lacks the new root key; run `orlop cluster apply`',
  ])
  await refuses(t, colleague, 'update', /core-03 lacks the new root key; run `orlop cluster apply` first/)
  t.strictSame(await dryRun(t, colleague, 'apply'), ['The new root key goes to core-03.'])
  await colleague.must('apply --yes')
  t.strictSame([await onAll(colleague, old), await onAll(colleague, servedBy(rig, 1))], [[REFUSED], [FIRST]])
})

t.test('a builder that was away, and went on with the old keys, gets the new ones', async t => {
  const rig = lost()
  rig.world.at(1).isDead = true
  await rig.type('rekey --yes')
  await releaseFix(rig, 1)
  rig.world.at(1).isDead = false
  await refuses(t, lost(rig), 'apply --yes', /lacks the cluster's signing keys; copy .*`orlop cluster rekey`/)
  const { steps } = await rig.must('apply --yes')
  t.ok(steps.includes('core-01: setting up the builder (keys)'))
  await releaseFix(rig, 1)
  t.strictSame(await onAll(rig, servedBy(rig, 1)), [`${BOTH} 2026.101.2`])
})

t.test('a builder of an older Orlop, which would refuse the new root document, gets this one', async t => {
  const rig = lost()
  const { files } = rig.world.at(1)
  const path = '/var/lib/orlop-builder/cluster/builder.json'
  files.set(
    path,
    JSON.stringify({ ...JSON.parse(files.get(path)), orlop: { hash: '', version: '0.1.0', date: 0 } }),
  )
  t.ok((await rig.must('rekey --yes')).steps.includes('core-01: setting up the builder (program keys)'))
})

t.test('new servers and spares get the root key before they join, whatever their image trusts', async t => {
  const rig = lost()
  await rig.must('remove core-03 --yes')
  await rig.must('rekey --yes')
  const { steps } = await rig.must(`add core-03=core@203.0.113.3 ${erasing(4)}`)
  t.strictSame(
    steps.filter(step => /^core-03: (storing the root key|applying)/.test(step)),
    ['core-03: storing the root key', 'core-03: applying the configuration'],
  )
  t.strictSame(
    [await onAll(rig, old, [3, 4]), await onAll(rig, servedBy(rig, 1), [3, 4])],
    [[REFUSED], [FIRST]],
  )
})

t.test('a machine whose image has the new root key stores it too, for its other slot', async t => {
  const rig = lost()
  await rig.must('rekey --yes')
  const machine = rig.world.at(2)
  machine.version = await releaseFix(rig, 1)
  machine.files.delete(STORED)
  await rig.must('apply --yes')
  machine.version = FIRST
  t.equal(await accepted(rig, 2, old), REFUSED)
})

t.test("a colleague's old folder and keys change nothing, and work again after a pull", async t => {
  const rig = lost()
  await rig.must('rekey --yes')
  const colleague = rig.copy()
  for (const place of ['cluster', 'keys', 'releases']) {
    rmSync(join(colleague.top, place), { recursive: true })
    cpSync(join(owner.top, place), join(colleague.top, place), { recursive: true })
  }
  for (const line of [
    'apply --yes --rotate --overrule',
    'update',
    'remove core-01 --yes',
    `add ${erasing(4)}`,
  ])
    await refuses(
      t,
      colleague,
      line,
      /the cluster has a new root key, and cluster\/keys\/root lacks it; pull/,
    )
  const unpulled = colleague.copy()
  cpSync(join(rig.top, 'cluster'), join(colleague.top, 'cluster'), { recursive: true })
  await refuses(t, colleague, 'apply --yes --rotate', /lacks the cluster's root key/)
  await colleague.must(`add ${erasing(4)}`)
  await colleague.must('update')

  await unpulled.must('rekey --yes')
  await releaseFix(unpulled, 1)
  t.strictSame(await onAll(unpulled, servedBy(unpulled, 1)), [BOTH], 'the other root key may be lost too')
  t.strictSame(await onAll(unpulled, servedBy(rig, 1)), [REFUSED])
})

t.test('the lost computer may have replaced the signing keys, and never pushed that', async t => {
  const rotated = owner.copy()
  await rotated.must('apply --yes --rotate')
  await releaseFix(rotated, 1)
  t.strictSame(await onAll(rotated, servedBy(rotated, 1)), [BOTH])
  const rig = lost(rotated)
  rmSync(join(rig.top, 'cluster/keys/root/2.json'))
  await rig.must('rekey --yes')
  t.strictSame(
    [await onAll(rig, servedBy(rotated, 1)), await onAll(rig, servedBy(rig, 1))],
    [[REFUSED], [BOTH]],
  )
})

t.test('a copy of the releases that was cut off, or has no channel, is no obstacle', async t => {
  const rig = owner.copy()
  await releaseFix(rig, 1)
  t.match((await rig.type('rekey --yes', failing(/fetching documents/))).error, /it has failed/)
  await rig.must('rekey --yes')
  t.strictSame(await onAll(rig, servedBy(rig, 1)), [BOTH])

  const adder = lost()
  await adder.must(`add ${erasing(4)}`)
  adder.world.at(1).isDead = true
  t.match((await adder.type('rekey --yes')).error, /the others have the new root key/)
  await adder.must('remove core-01 --yes')
  await releaseFix(adder, 2)
  t.strictSame(await onAll(adder, servedBy(adder, 2), [2, 3, 4]), [SECOND])
})

t.test('it revokes a login, as `apply --rotate` would, and that works again afterwards', async t => {
  const rig = lost()
  rig.edit('authorized_keys', /$/, `${keyOf('bob')} bob\n`)
  await rig.must('apply --yes')
  rig.edit('authorized_keys', /.* bob\n/, '')
  const { printed, steps } = await rig.must('rekey --yes')
  t.strictSame([printed[1], steps.at(-1)], ['  - login bob', "core-01: replacing the mesh's secret"])
  const before = new Map(servedBy(rig, 1))
  await rig.must('apply --yes --rotate')
  t.strictSame([await onAll(rig, servedBy(rig, 1)), await onAll(rig, before)], [[FIRST], [REFUSED]])
})

t.test('without a builder, no machine gets a private key, and `update` signs with the new ones', async t => {
  const rig = owner.copy()
  rig.edit('cluster.yml', 'builder: cluster', 'builder: here')
  await rig.must('apply --yes')
  const other = lost(rig)
  await refuses(t, other, 'update', /lacks the cluster's signing keys; copy .*`orlop cluster rekey`/)
  t.notMatch((await other.must('rekey --yes')).steps.join(), 'plainKeys')
  other.debian.upload('openssl', 0, false)
  await other.must('update')
  t.strictSame(
    [await onAll(other, servedBy(other, 1)), await onAll(other, servedBy(rig, 1))],
    [[BOTH], [REFUSED]],
  )
})
