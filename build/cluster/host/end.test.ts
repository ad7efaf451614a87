// `remove` of the last machine deletes the last copy of everything, and `create` then starts over.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { accepted, releaseFix, servedBy } from '../../../test/lib/servers/agent.ts'
import { changesIn, dryRun, proveSteps, refuses } from '../../../test/lib/servers/guards.ts'
import { erasing, failing, Rig } from '../../../test/lib/servers/rig.ts'
import { erased, members } from '../../../test/lib/servers/world.ts'
import { Unreachable } from './shell.ts'

const AGAIN = 'create core@203.0.113.1'
const one = await Rig.created(t, 1)
const shop = [{ name: 'shop', home: { id: one.world.at(1).machineId, isUp: true } }]
const at = (pattern, act) => ({ before: step => (pattern.test(step) ? act() : undefined) })

t.test(
  'each step fails once, and the cluster starts over with the release that its builder made',
  async t => {
    const start = one.copy()
    start.world.at(1).version = await releaseFix(start, 1)
    const rig = await proveSteps(t, start, 'remove-last', 'remove core-01', { answer: 'remove core-01' })
    t.strictSame([rig.world.at(1).files.size, rig.served(1).has], [0, []])
    await rig.must(AGAIN)
    t.strictSame([members(rig.world), rig.world.foundings, erased(rig.world)], [['1'], 2, ['/dev/sda']])
    await releaseFix(rig, 1)
    t.equal(await accepted(rig, 1, servedBy(rig, 1)), '2026.101.0 2026.101.1 2026.101.2')
  },
)

t.test('the plan says what is lost, and the end what to type', async t => {
  t.strictSame((await one.copy().must('remove core-01 --yes')).printed, [
    'core-01 is the last machine, so THE CLUSTER ENDS.',
    "It is reset: ALL ITS DATA IS DELETED, with every app, secret and backup on it, and etcd's keys.",
    'No backups are off-site, so nothing can be restored.',
    'The folder loses machines/core-01/, with 00-card-020000000001.network.',
    `core-01 is removed, and the cluster has ended. \`orlop cluster ${AGAIN}\` starts it over. Commit cluster to git.`,
  ])
  await refuses(t, one, 'remove core-01 --lose-data', /no terminal to ask at; add --yes/)
  await refuses(t, one, 'remove core-01', /^nothing was changed$/, { answer: 'yes' })
})

t.test("an app's data stays without --lose-data, also if it comes during the question", async t => {
  const rig = one.copy()
  const deploy = at(/^user:/, () => void Object.assign(rig.world, { apps: shop }))
  const message =
    /core-01 has the data of shop\. Add --lose-data, or save it first:.*stop shop\n.*export shop > shop\.tar/s
  await refuses(t, rig, 'remove core-01', message, { ...deploy, answer: 'remove core-01' })
  await refuses(t, rig, 'remove core-01 --yes', message)
  await refuses(t, one, 'remove core-01 --yes', /cannot tell which apps/, failing(/listing the apps/))
  const listing = JSON.stringify({ apps: shop, backups: { apps: [], offsite: {} } })
  const { printed } = await rig.must(
    'remove core-01 --yes --lose-data',
    at(/listing the apps/, () => listing),
  )
  t.match(printed.slice(2, 4), ['THE DATA OF shop ON core-01 IS GIVEN UP.', /off-site stay.*--kit FILE/])
  t.equal(rig.world.at(1).files.size, 0)
})

t.test('the folder keeps a machine that was not seen reset', async t => {
  const rig = one.copy()
  const cut = failing(/resetting/, new Unreachable('it', 'Broken pipe'))
  t.match(
    (await rig.type('remove core-01 --yes', cut)).error,
    /not back from its reset: it still has its data/,
  )
  t.strictSame((await rig.must('apply --yes')).printed, ['The machines are as the folder says.'])
})

t.test('typed again after the reset, it changes only the folder', async t => {
  const rig = one.copy()
  const before = step => {
    if (rig.world.at(1).files.size === 0) failing(/./).before(step)
  }
  t.match((await rig.type('remove core-01 --yes', { before })).error, /it has failed/)
  t.strictSame(changesIn((await rig.must('remove core-01 --yes')).steps), [])
  await rig.must(AGAIN)
  t.strictSame(members(rig.world), ['1'])
})

t.test('a last machine that does not answer is given up only with --lose-data, and never reset', async t => {
  const rig = one.copy()
  rig.world.at(1).isDead = true
  await refuses(t, rig, 'remove core-01 --yes', /is unreachable: .*add --lose-data/)
  t.match(await dryRun(t, rig, 'remove core-01 --lose-data'), [/CLUSTER ENDS/, /Its disk keeps all data/])
  const back = at(/^user:/, () => void Object.assign(rig.world.at(1), { isDead: false }))
  const { steps, printed } = await rig.must('remove core-01 --lose-data', {
    ...back,
    answer: 'remove core-01',
  })
  t.strictSame(changesIn(steps), [])
  t.match(printed.at(-1), /To start it over, reinstall it at the provider/)
})

t.test('a new machine does not wait for an extension that its release lacks', async t => {
  const [ended, growing] = [one.copy(), await Rig.created(t, 1, '', 1)]
  await ended.must('remove core-01 --yes')
  for (const [rig, line, name] of [
    [ended, AGAIN, 'core-01'],
    [growing, `add ${erasing(2)}`, 'core-02'],
  ]) {
    rig.edit('cluster.yml', '- ingress', '- ingress\n  - tree')
    const { printed, steps } = await rig.must(line)
    t.ok(printed.includes(`${name} gets tree with its next update; see \`orlop cluster update\`.`))
    t.ok(steps.includes(`${name}: waiting for its services (backup ingress)`))
  }
})

t.test('a computer without the keys is refused at once, and starts over after `rekey`', async t => {
  const rig = one.copy()
  const old = new Map(servedBy(rig, 1))
  for (const place of ['keys', 'releases']) rmSync(join(rig.top, place), { recursive: true })
  await rig.must('remove core-01 --yes')
  await refuses(t, rig, AGAIN, /lacks the cluster's signing keys; copy .*`orlop cluster rekey`/)
  await dryRun(t, rig, 'rekey')
  await refuses(t, rig, 'rekey', /no terminal to ask at/)
  await rig.must('rekey --yes')
  await rig.must(AGAIN)
  t.equal(await accepted(rig, 1, servedBy(rig, 1)), '2026.101.0')
  t.match(await accepted(rig, 1, old), /has 0 of the 1 required signatures/)
})

t.test('a computer without the release, or with another folder, is told a way', async t => {
  const rig = one.copy()
  const other = rig.copy()
  await rig.must('remove core-01 --yes')
  rmSync(join(rig.top, 'releases'), { recursive: true })
  await refuses(
    t,
    rig,
    AGAIN,
    /runs release 2026\.101\.0, which this computer lacks; .*reinstall it at the provider/,
  )
  for (const [each, why] of [
    [
      other,
      /it is core-01 of another cluster, 0123456789abcdef; in that cluster's folder, `orlop cluster remove core-01`/,
    ],
    [
      rig,
      /trusts other keys, and allows no kexec; name the folder of the cluster that it was in with --cluster/,
    ],
  ]) {
    rmSync(join(each.top, 'cluster'), { recursive: true })
    await refuses(t, each, AGAIN, new RegExp(`${why.source}.*reinstall it at the provider`))
  }
})
