// These tests type the README's commands in their order: three machines find one another, run an app, and go on without
// one of them. servers/page.test.ts types the command for real servers.

import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { keepMachines } from './lib/keeper.ts'
import { Orlop } from './lib/orlop.ts'
import { openReader } from './lib/reader.ts'
import { Readme } from './lib/readme.ts'

const NUMBERS = ['1', '2', '3']

t.setTimeout(0)
const home = await mkdtemp(join(tmpdir(), 'orlop-home-'))
const orlop = new Orlop(home)
const keeper = keepMachines(home)
t.teardown(() => keeper.end())
const readme = new Readme(await openReader(home))

// A command that fails ends the test. Other output than the page's does not, so one run shows all differences.
await t.test('from the start to a lost machine', { timeout: 0 }, async t => {
  t.comment('three machines start')
  await readme.type(t, 'npm start')

  t.comment('an app runs, and a version that fails is rolled back')
  for (const words of ['alias', 'mkdir', 'cat > compose.yaml']) await readme.type(t, words)
  const first = /web: healthy on core-0(\d)/.exec(await readme.type(t, 'deploy', { anyMachine: true }))[1]
  for (const words of ['curl', 'sed']) await readme.type(t, words)
  await readme.type(t, 'broken.yaml', { anyMachine: true, status: 1 })

  t.comment('it runs elsewhere when its machine is lost')
  const [other, third] = NUMBERS.filter(number => number !== first)
  const ask = async command => (await orlop.run('ssh', `core-0${other}`, '--', command)).text
  readme.roles = [other, first, third]
  await readme.type(t, 'suspend')
  await orlop.until('the unit on another machine', async () =>
    new RegExp(`\\.10[${other}${third}]\\s+active\\s+running`).test(await ask('fleetctl list-units')),
  )
  await readme.type(t, 'list-units', { anyMachine: true })
  t.match(await ask('curl -sS web.shop.cluster.internal'), 'Hello')
  await readme.type(t, 'resume')
  await orlop.until('a healthy etcd', async () =>
    /cluster is healthy/.test(await ask('etcdctl cluster-health')),
  )

  t.comment('etcd and Docker')
  readme.roles = NUMBERS
  for (const words of ['etcdctl put', 'etcdctl get', 'docker run', 'destroy']) await readme.type(t, words)
  t.strictSame(readme.left, [], 'every command of the README was typed')
})
