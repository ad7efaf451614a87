import { chownSync, symlinkSync } from 'node:fs'
import { join, relative } from 'node:path'
import t from 'tap'
import { chooseCluster, flagsFor } from './choice.ts'

const root = t.testdir({
  cluster: { 'cluster.yml': '' },
  repo: {
    '.git': 'gitdir: elsewhere',
    cluster: { 'cluster.yml': '' },
    app: { src: { cluster: { 'raft.go': '' } }, bin: { cluster: '#!/bin/sh' } },
    own: { cluster: { 'cluster.yml': '' } },
    lost: { cluster: { known_hosts: '' } },
    unfetched: { cluster: {} },
    unmounted: {},
  },
  other: { '.git': {}, src: {} },
})
symlinkSync('/nowhere/cluster', join(root, 'repo/unmounted/cluster'))
delete process.env.ORLOP_CLUSTER

async function chosen(place, flags = {}) {
  process.chdir(join(root, place))
  const choice = await chooseCluster(flags)
  return choice.kind === 'local' ? 'local' : relative(root, choice.path)
}
t.afterEach(() => process.chdir(import.meta.dirname))

t.test('the nearest folder counts, up to the root of the repository', async t => {
  for (const [place, folder] of Object.entries({
    '.': 'cluster',
    repo: 'repo/cluster',
    'repo/own': 'repo/own/cluster',
    'repo/cluster': 'repo/cluster',
    'repo/app/src': 'repo/cluster',
    'repo/app/bin': 'repo/cluster',
    'other/src': 'local',
  }))
    t.equal(await chosen(place), folder, place)
})

t.test('advice needs no flag for the folder that is about to be made here', async t => {
  process.chdir(join(root, 'repo/app'))
  t.strictSame(await flagsFor({ kind: 'folder', path: join(process.cwd(), 'cluster') }), [])
  t.strictSame(await flagsFor({ kind: 'folder', path: join(process.cwd(), 'stage') }), ['--cluster', 'stage'])
})

t.test('a damaged folder is chosen, and never passed over for the next', async t => {
  for (const name of ['lost', 'unfetched', 'unmounted'])
    t.equal(await chosen(`repo/${name}`), `repo/${name}/cluster`)
})

t.test('flags come before the variable, and that before the folder', async t => {
  t.teardown(() => delete process.env.ORLOP_CLUSTER)
  process.env.ORLOP_CLUSTER = 'staging'
  t.equal(await chosen('repo'), 'repo/staging')
  t.strictSame(await flagsFor(await chooseCluster()), [])
  t.equal(await chosen('repo', { cluster: 'cluster' }), 'repo/cluster')
  t.strictSame(await flagsFor(await chooseCluster({ cluster: './cluster/' })), ['--cluster', 'cluster'])
  t.equal(await chosen('repo', { isLocal: true }), 'local')
  t.strictSame(await flagsFor({ kind: 'local' }), ['--local'])
  await t.rejects(chosen('repo', { isLocal: true, cluster: 'cluster' }), /name two clusters/)
  await t.rejects(chosen('repo', { cluster: '' }), /--cluster has an empty value/)
  process.env.ORLOP_CLUSTER = ''
  await t.rejects(chosen('repo'), /ORLOP_CLUSTER has an empty value/)
})

t.test("a stranger's folder above is not taken", async t => {
  // Only root can give a folder away, so the stranger is this user, and the process passes for another.
  const isRoot = process.getuid() === 0
  if (isRoot) chownSync(join(root, 'repo/cluster'), 12345, 12345)
  else t.capture(process, 'getuid', () => 12345)
  await t.rejects(chosen('repo/app'), /\.\.\/cluster belongs to another user/)
  t.equal(await chosen('repo/app', { cluster: '../cluster' }), 'repo/cluster')
})
