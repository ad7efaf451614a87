// The one machine of `npm test`: it starts as on a small host, opens only what it should, and runs a container.

import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { keepMachines } from './lib/keeper.ts'
import { Orlop } from './lib/orlop.ts'
import { checkPorts, openPorts, SOCKETS } from './lib/ports.ts'

/** SSH, and the ports that check their callers themselves or have rules of their own (docs/security.md). */
const UNGUARDED = ['22/tcp', '2382/tcp', '2383/tcp', '2385/tcp']

t.setTimeout(0)
const orlop = new Orlop(await mkdtemp(join(tmpdir(), 'orlop-home-')))
const keeper = keepMachines(orlop.home)
t.teardown(() => keeper.end())
const said = async command => (await orlop.said('core-01', command)).trim()

t.test('a cluster of one machine starts', async t => {
  t.match(await orlop.shown('up', '--instances', '1'), /core-01 is up .* slot a.*cluster is healthy/s)
  t.equal(await said('systemctl is-system-running --wait; systemctl --failed --no-legend'), 'running')
})

t.test('it runs a container', async t => {
  t.match(await said('docker run busybox /bin/echo hello world'), /^hello world$/m)
})

t.test('its open ports are those of the manual, and those without a password are guarded', async t => {
  const sockets = await said(SOCKETS)
  checkPorts(t, sockets, /every machine|sample user-data/, ['22/tcp', '2379/tcp', '2380/tcp', '49153/tcp'])
  const rules = await said('sudo nft list table inet mesh')
  t.match(rules, /chain input \{[^}]*tcp dport @ports jump guard/)
  t.match(rules, /chain shut \{\s*counter name "guarded" drop/)
  const guarded = /set ports \{[^}]*\}/.exec(rules)[0].match(/\d+/g)
  const safe = [...UNGUARDED, ...guarded.map(port => `${port}/tcp`)]
  t.strictSame(
    openPorts(sockets).filter(port => port.endsWith('/tcp') && !safe.includes(port)),
    [],
  )
})
