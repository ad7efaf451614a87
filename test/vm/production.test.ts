// These tests run the commands of docs/production-by-hand.md on three machines, from the secret to the restore. The
// machines of `orlop up` stand in for installed ones; releases and the installer have tests of their own.

import { mkdir, mkdtemp, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { openLaboratory, testImage } from './lib/image.ts'
import { keepMachines } from './lib/keeper.ts'
import { Orlop } from './lib/orlop.ts'
import { here, Workstation } from './lib/workstation.ts'

const SSH_FAILED = 255
const CURL_TIMED_OUT = 28
const NAMES = ['core-01', 'core-02', 'core-03']

t.setTimeout(0)
const home = await mkdtemp(join(tmpdir(), 'orlop-home-'))
const orlop = new Orlop(home)
const keeper = keepMachines(home)
t.teardown(() => keeper.end())
const { cache } = await openLaboratory()
await testImage({ quick: true })

const station = await Workstation.open('production-by-hand.md', orlop, cache)
const user = station.home
await mkdir(join(user, '.ssh'))
const key = Buffer.from(`\0\0\0\vssh-ed25519\0\0\0 ${'x'.repeat(32)}`).toString('base64')
await writeFile(join(user, '.ssh/id_ed25519.pub'), `ssh-ed25519 ${key} test\n`)

t.test('machines boot without the secret, and wait', async t => {
  await station.run(t, 'openssl rand')
  await station.run(t, 'cp image/examples/production.yml')
  const copy = join(user, 'cluster/production.yml')
  await writeFile(copy, here(await readFile(copy, 'utf8')))
  await station.run(t, 'orlop -- validate')
  for (const name of NAMES) await up(name)
  t.equal(
    await said('core-01', 'systemctl is-system-running --wait; systemctl --failed --no-legend'),
    'running',
  )
  t.equal(await said('core-01', 'systemctl is-active etcd fleet mesh; true'), 'inactive\ninactive\ninactive')
})

t.test('the cluster starts, and is closed', async t => {
  await station.run(t, 'mesh.json')
  await untilWhole()
  t.match(
    await station.run(t, 'etcdctl cluster-health'),
    /^closed, epoch 0.*cluster is healthy.*Available: 1/s,
  )
  t.equal(await said('core-01', 'meshctl secret'), await secret())
  t.equal(await said('core-01', 'sudo stat -c "%a %U" /etc/orlop/mesh.json'), '600 root')
  t.match(await said('core-01', 'ip route get 172.17.8.102'), 'dev mesh0')
  const journal = await said('core-01', 'sudo journalctl -b -o cat --no-pager')
  t.notOk(journal.includes(await secret()), 'the journal, which has the commands of sudo, lacks the secret')
})

t.test('a machine restarts under the lock, and frees it', async t => {
  const boot = 'cat /proc/sys/kernel/random/boot_id'
  const before = await said('core-02', boot)
  // The restart may cut the connection before the command has ended.
  await station.run(t, 'locksmithctl reboot').catch(error => t.equal(error.code, SSH_FAILED, error.message))
  t.match(await said('core-01', 'locksmithctl status'), 'Available: 0')
  await orlop.until('a free lock', async () =>
    (await asked('core-01', 'locksmithctl status')).includes('Available: 1'),
  )
  t.not(await said('core-02', boot), before)
  await untilWhole()
})

t.test('a backup is restored', async t => {
  await said('core-01', `etcdctl set /value old && ${start('old')}`)
  await station.run(t, 'etcdctl backup')
  await said('core-01', `etcdctl set /value new && ${start('new')}`)
  await station.run(t, 'sudo systemctl stop etcd')
  await untilWhole()
  for (const name of NAMES) t.equal(await said(name, 'etcdctl get --quorum /value'), 'old', name)
  for (const name of NAMES)
    await orlop.until(`only the unit of the backup on ${name}`, async () => {
      return (await asked(name, 'systemctl is-active old new')) === 'active\ninactive'
    })
})

t.test('a lost machine is replaced', async t => {
  await orlop.shown('destroy', 'core-03')
  const before = await secret()
  await station.run(t, 'meshctl remove')
  t.not(await secret(), before)
  t.equal(await said('core-02', 'meshctl secret'), await secret())
  await up('core-03')
  const ask = 'curl -s -m 5 http://172.17.8.101:2379/version; echo $?'
  t.equal(await said('core-03', ask), `${CURL_TIMED_OUT}`, 'without the secret it is a stranger')
  await said('core-03', station.take('echo ETCD_REJOIN=true'))
  await station.run(t, 'mesh.json')
  await untilWhole()
  t.match(await said('core-03', ask), 'etcdserver')
  t.equal(await said('core-03', 'etcdctl get --quorum /value'), 'old')
})

async function secret() {
  return (await readFile(join(user, 'cluster/secret'), 'utf8')).trim()
}

function up(name) {
  return orlop.shown('up', name, '--user-data', join(user, `cluster/${name}.yml`))
}

function start(name) {
  const unit = '[Service]\\nExecStart=/bin/sleep infinity\\n[X-Fleet]\\nGlobal=true\\n'
  return `printf '${unit}' > ${name}.service && fleetctl start ${name}`
}

async function said(name, command) {
  return (await orlop.said(name, command)).replaceAll('\r', '').trim()
}

async function asked(name, command) {
  return (await orlop.run('ssh', name, '--', command)).text.replaceAll('\r', '').trim()
}

async function untilWhole() {
  await orlop.until('three machines in the mesh, in etcd and in fleet', async () => {
    const text = await asked(
      'core-01',
      'meshctl status; etcdctl cluster-health; fleetctl list-machines --fields ip',
    )
    const lines = [/ (this machine|up)$/gm, /^member \w+ is healthy/gm, /^172\./gm]
    return lines.every(line => text.match(line)?.length === 3)
  })
}
