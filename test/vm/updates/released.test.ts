// A cluster that began on release 7c77519a updates to this checkout, and one machine falls back.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { layReleased, releasedIsMissing } from '../../lib/released.ts'
import { MACHINES } from '../apps/lab.ts'
import { ROOT } from '../lib/image.ts'
import { HELLO, READER, Site } from './site.ts'

/** The machine that falls back has the data, so the old release must run what the new leader keeps. */
const HOME = 'core-03'
const FAILING_CHECK = `mkdir -p /etc/orlop/health.d
printf '#!/bin/sh\\ngrep -q orlop.slot=a /proc/cmdline\\n' > /etc/orlop/health.d/50-test
chmod 755 /etc/orlop/health.d/50-test`

t.setTimeout(0)
await t.test('on three machines', { timeout: 0, skip: releasedIsMissing }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab, cluster } = site
  const old = await layReleased(join(lab.orlop.home, 'old'), '7c77519a')
  const oldOrlop = (...words) =>
    promisify(execFile)(process.execPath, [join(old, 'build/cli/main.ts'), ...words], {
      env: { ...lab.env, ORLOP_OUT: join(old, 'out') },
    })
  await site.offer('0.2.0')
  await cluster.boot(JSON.parse((await oldOrlop('build', '--quick', '--json')).stdout).images.raw)
  await oldOrlop('extension', 'install', 'ingress', ...MACHINES.flatMap(name => ['--machine', name]))
  lab.checkout = old
  await lab.untilListed()
  const pebble = await cluster.authority()
  t.comment(await site.deployReader(HOME, pebble.url))
  t.comment(await site.deployHello())
  const serial = await cluster.served(`${READER}/healthcheck`)
  await site.sql("create table notes as select 'kept' as note")
  lab.checkout = ROOT

  const allServe = async t => {
    for (const app of ['hello', 'reader'])
      t.match(await lab.untilReady(app), { phase: 'running', good: 1 }, app)
    t.equal(await site.sql('select note from notes'), 'kept\n', 'the data')
    t.strictSame(
      [await cluster.served(`${READER}/healthcheck`), pebble.issued],
      [serial, 1],
      'the certificate',
    )
    for (const machine of MACHINES)
      t.equal((await cluster.visit(HELLO, machine)).body, 'hello\n', `through ${machine}`)
  }

  await t.test('two machines update, and the home falls back', { timeout: 0 }, async t => {
    for (const machine of MACHINES.slice(0, 2)) await site.install(machine, '0.2.0')
    for (const machine of MACHINES.slice(0, 2))
      t.match(await site.untilBack(machine, 2), { version: '0.2.0' }, machine)
    await lab.script(HOME, FAILING_CHECK)
    await site.install(HOME, '0.2.0')
    t.match(await site.untilBack(HOME, 3), { version: '0.1.0' }, HOME)
    t.match(await lab.script('core-01', 'locksmithctl status'), /^0\.2\.0 .*50-test exited/m)
    await allServe(t)
  })

  await t.test('the home updates too', { timeout: 0 }, async t => {
    const { boots } = await site.stateOf(HOME)
    await lab.script(
      HOME,
      'rm /etc/orlop/health.d/50-test; locksmithctl retry 0.2.0; update_engine_client -update -retry',
    )
    t.match(await site.untilBack(HOME, boots + 1), { version: '0.2.0' })
    await site.journal(HOME, 'locksmithd')
    await allServe(t)
    t.match(await lab.shown('deploy', '--yes', 'hello/compose.yaml'), /^0 hello: nothing to do/)
  })
})
