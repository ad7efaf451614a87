// `orlop cluster apply` can lock everybody out and revoke keys, so each of its guards is tried through the command line.

import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { changesIn, dryRun, proveSteps, refuses } from '../../../test/lib/servers/guards.ts'
import { keyOf } from '../../../test/lib/servers/reports.ts'
import { erasing, failing, Rig } from '../../../test/lib/servers/rig.ts'
import { Unreachable } from './shell.ts'

const two = await Rig.created(t, 2)

function edited(file, from, to, rig = two.copy()) {
  rig.edit(file, from, to)
  return rig
}
const withBob = () => edited('authorized_keys', /$/, `${keyOf('bob')} bob\n`)

t.test('each step before a change of a machine or of the keys fails once', async t => {
  await proveSteps(t, withBob(), 'apply-rotate', 'apply --rotate', { answer: 'yes' })
  const moved = edited('cluster.yml', 'update-server: core-01', 'update-server: core-02')
  const rig = await proveSteps(t, moved, 'apply-builder', 'apply --yes', { failsOn: /: (?!survey)/ })
  t.strictSame(rig.served(2).offers, ['2026.101.0'])
})

t.test('the plan names each change, and nothing changes unless the user agrees', async t => {
  const rig = withBob()
  t.strictSame(await dryRun(t, rig, 'apply --rotate'), [
    'core-01, core-02:',
    '  + login bob',
    'The keys that sign updates are replaced.',
    'The mesh gets a new secret.',
  ])
  for (const [one, line] of [
    [rig, 'apply'],
    [two, 'apply --rotate'],
    [rig, 'apply --overrule'],
  ]) {
    await refuses(t, one, line, /no terminal to ask at/)
    await refuses(t, one, line, /^nothing was changed$/, { answer: 'y' })
  }
  t.strictSame((await two.copy().must('apply')).steps, ['core-01: survey', 'core-02: survey'])
  t.notMatch((await rig.must('apply --yes')).steps.join('\n'), /rotate|secret|builder/)
})

t.test('a folder that changes no machine is only stored, and not by a dry run', async t => {
  const rig = edited('cluster.yml', /$/, '# A note.\n')
  t.match((await dryRun(t, rig, 'apply')).join('\n'), 'They get a copy of the folder')
  t.match(changesIn((await rig.must('apply')).steps).join(), 'core-02: storing the folder')
})

t.test('a name that no build would find is refused, with the nearest', async t => {
  const rig = edited('cluster.yml', 'variant: default', 'variant: metall')
  rig.edit('cluster.yml', 'ingress', 'metrcs')
  const message =
    /no variant 'metall'; did you mean 'metal'\?\n.*no extension 'metrcs'; did you mean 'metrics'\?$/
  for (const line of ['apply --yes', 'apply --dry-run', 'iso --dry-run', 'iso'])
    await refuses(t, rig, line, message)
  const own = edited('cluster.yml', 'ingress', 'toolchain')
  await refuses(
    t,
    own,
    'apply --yes',
    /use one of backup, .*, or write cluster\/image\/extensions\/toolchain.json/,
  )
  const recipe = join(own.top, 'cluster/image/extensions/toolchain.json')
  mkdirSync(join(recipe, '..'), { recursive: true })
  writeFileSync(recipe, '{')
  await refuses(t, own, 'apply --yes', /toolchain.json/)
  cpSync(join(import.meta.dirname, '../../../image/extensions/tree.json'), recipe)
  await dryRun(t, own, 'apply')
  const arm = edited('cluster.yml', 'variant: default', 'variant: metal\narchitecture: arm64')
  await refuses(t, arm, 'apply --yes', /metal is for amd64 only/)
})

t.test('other mistakes in the folder are refused', async t => {
  await refuses(
    t,
    edited('authorized_keys', /.+/s, '\n'),
    'apply --yes',
    /has no key, so nobody could log in/,
  )
  const rig = two.copy()
  writeFileSync(join(rig.top, 'cluster/user-data.yml'), '#cloud-config\nwrite_file: []\n')
  await refuses(t, rig, 'apply --yes', /user-data.yml:2: .*write_file/)
  await refuses(t, edited('cluster.yml', / {2}core-02:\n( {4}.*\n)+/, ''), 'apply --yes', /lacks core-02/)
  await refuses(
    t,
    edited('cluster.yml', 'address: 203.0.113.2', 'address: 203.0.113.9'),
    'apply --yes --overrule',
    /has the address/,
  )
  const unstarted = await Rig.open(t, 1)
  await unstarted.type(`create ${erasing(1)}`, failing(/setting up etcd/))
  await refuses(t, unstarted, 'apply --yes', /has not been started/)
})

t.test(
  "a colleague's change is undone only by --overrule, also if it comes during the wait for the lock",
  async t => {
    const colleague = edited('cluster.yml', '03:00', '02:00')
    await colleague.must('apply --yes')
    const rig = withBob()
    const before = step => {
      if (step.includes('holding the reboot lock')) rig.world.at(2).files = colleague.world.at(2).files
    }
    await refuses(t, rig, 'apply --yes', /has not seen that/, { before })
    await refuses(t, rig, 'apply --dry-run', /has not seen that/)
    await rig.must('apply --yes --overrule')
  },
)

t.test('a machine that goes away is named, and the command fails', async t => {
  const rig = withBob()
  const before = step => {
    if (step.includes('holding the reboot lock')) rig.world.at(2).isDead = true
  }
  await refuses(t, rig, 'apply --yes', /core-02 is unreachable.*nothing was changed/, { before })
  t.match((await rig.type('apply --yes')).error, /core-02 is unreachable.*apply again when it is back/)
})

t.test('keys that are needed are opened before anything changes', async t => {
  const rig = withBob()
  rmSync(join(rig.top, 'keys/development/private/root-1.key'))
  await refuses(
    t,
    rig,
    'apply --yes --rotate',
    /lacks the cluster's root key; copy .*`orlop cluster rekey`, which also does all/,
  )
  const bare = withBob()
  bare.world.at(1).files.delete('/var/lib/orlop-builder/cluster/builder.json')
  rmSync(join(bare.top, 'keys/development/private'), { recursive: true })
  await refuses(t, bare, 'apply --yes', /lacks the cluster's signing keys/)
})

t.test('the builder never gets a list of keys from before a rotation', async t => {
  const rig = two.copy()
  await rig.must('apply --yes --rotate')
  for (const keys of ['cluster/keys', 'keys/development']) rmSync(join(rig.top, keys, 'root/2.json'))
  for (const line of ['apply --yes', 'update'])
    await refuses(t, rig, line, /a colleague has replaced the keys/)
})

t.test('a machine that fails keeps the next one as it is', async t => {
  const applied = ({ steps }) => changesIn(steps).filter(step => /applying|confirming/.test(step))
  const partial = await withBob().type('apply --yes', {
    before: step => (step.endsWith('applying the configuration') ? 'error: no space' : undefined),
  })
  t.match(partial.error, /core-01 has applied only a part: error: no space/)
  t.strictSame(applied(partial), [
    'core-01: applying the configuration',
    'core-01: confirming the configuration (applied)',
  ])
  const denied = await withBob().type(
    'apply --yes',
    failing(/confirming/, new Unreachable('core-01', 'Permission denied')),
  )
  t.match(denied.error, /core-01 lets you in no more/)
  t.equal(applied(denied).length, 2)
  const silent = await withBob().type('apply --yes', {
    before: step =>
      /confirming/.test(step) ? Promise.reject(new Unreachable('core-01', 'timed out')) : undefined,
  })
  t.match(silent.error, /core-01 lets you in no more/)
  t.notMatch(applied(silent).join(), 'core-02')
})

t.test('the plan names a change of the builder or of etcd, and those wait for a majority', async t => {
  const rig = edited('cluster.yml', 'update-server: core-01', 'update-server: core-02')
  t.match(
    (await dryRun(t, rig, 'apply')).join('\n'),
    /core-01 builds no more.\ncore-02 builds the updates.*\nThe keys/,
  )
  const stopped = two.copy()
  stopped.world.at(2).isEtcdRunning = false
  t.strictSame(await dryRun(t, stopped, 'apply'), ['etcd gets the right members.'])
  const split = withBob()
  split.world.at(1).isEtcdRunning = false
  t.notMatch((await split.must('apply --yes')).steps.join(), /etcd|builder|update server/)
})

t.test('a window that cannot hold a roll-out is named with one that can', async t => {
  const lines = async window =>
    (await dryRun(t, edited('cluster.yml', '03:00-06:00', window), 'apply')).filter(line =>
      /too short/.test(line),
    )
  t.strictSame(await lines('Sun 23:50-00:05'), [
    'The reboot window Sun 23:50-00:05 is too short: 2 machines need about 19 minutes for an update, so some get a fix a week or more after the others. Set "window: Sun 23:50-00:20" in cluster.yml.',
  ])
  t.strictSame(await lines('Sun 23:50-00:20'), [])
})
