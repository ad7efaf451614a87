// These tests check the configuration of a cluster's machines, and the commands, shells and console that reach them.

import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { DETACH_KEY } from '../../../build/vm/machine/host/attach.ts'
import { patience } from '../../lib/pace.ts'
import { keptCluster } from '../lib/kept.ts'

const SOON = { timeoutMs: patience(120_000) }

t.setTimeout(0)
const { orlop, image } = await keptCluster(t)
const said = (name: string, command: string) => orlop.said(name, command)

t.test('what the user-data and the host have told them', async t => {
  const urls = await said('core-01', 'etcdctl member list')
  t.equal(urls.match(/clientURLs=http:\/\/172\.17\.8\.10[123]:2379/g)?.length, 3)
  t.match(
    await said('core-02', 'hostname; cat /etc/hostname; cat /etc/environment'),
    /core-02\s+core-02[\s\S]*COREOS_PRIVATE_IPV4=172\.17\.8\.102/,
  )
  t.match(await said('core-01', 'getent ahostsv4 core-03'), '172.17.8.103')
  t.match(await said('core-01', 'getent ahostsv4 core-03.orlop.internal'), '172.17.8.103')
  await orlop.until('the time of the host', async () => {
    const { text } = await orlop.run('ssh', 'core-01', '--', 'timedatectl timesync-status')
    return text.includes('172.17.8.1')
  })
  t.match(await said('core-01', 'ping -c 1 -W 5 core-02'), '1 received')
})

t.test('commands', async t => {
  t.match(await orlop.shown('up', 'core-01', '--image', image), 'Machine core-01 is already running')
  t.match(await said('core-01', "echo 'a  b' $HOME"), 'a  b /home/core')
  t.match(await orlop.shown('ssh', '--', 'hostname'), 'core-01', 'the first one is meant')
  t.match(await orlop.shown('ssh', 'core-01', '--', 'echo', 'a  b', '$HOME'), 'a  b $HOME')
  t.equal((await orlop.run('ssh', 'core-01', '--', 'exit 7')).status, 7)
})

t.test('shells and the console', async t => {
  const shell = orlop.open('ssh', 'core-01')
  await shell.waitFor('$ ', SOON)
  shell.write('tty; exit 5\r')
  await shell.waitFor('/dev/pts/', SOON)
  t.equal(await shell.ended, 5)
  const seat = orlop.open('console', 'core-01')
  await seat.waitFor('Ctrl-] detaches', SOON)
  seat.write('\r')
  await seat.waitFor('$ ', SOON)
  seat.write('echo user=$(id -un) on=$(tty)\r')
  await seat.waitFor('user=core on=/dev/ttyS0', SOON)
  const second = orlop.open('console', 'core-01')
  await second.waitFor('is in use by another session', SOON)
  t.equal(await second.ended, 1)
  seat.write(DETACH_KEY)
  await seat.waitFor('Left the console of core-01', SOON)
  t.equal(await seat.ended, 0)
  t.match(await orlop.shown('console', 'core-01', '--log'), 'ORLOP: boot complete slot=a')
})

t.test('machines are put aside with their memory, and go on', async t => {
  const before = await said('core-03', 'cat /proc/sys/kernel/random/boot_id')
  t.match(await orlop.shown('suspend', '--to-disk', 'core-03'), 'Machine core-03 is suspended')
  t.match(await orlop.shown('status', 'core-03'), 'suspended')
  t.match(await orlop.refused('ssh', 'core-03'), 'is not running')
  t.match(await orlop.shown('up', 'core-03'), 'Machine core-03 has resumed from disk')
  t.equal(await said('core-03', 'cat /proc/sys/kernel/random/boot_id'), before, 'the same boot')
  await orlop.until('core-03 to hear from the others', async () => {
    return (await orlop.run('ssh', 'core-03', '--', 'etcdctl cluster-health')).text.includes(
      'cluster is healthy',
    )
  })
  await orlop.shown('suspend', '--to-disk', 'core-03')
  t.match(await orlop.shown('halt', '--force', 'core-03'), 'is not running')
  t.match(await orlop.shown('status', 'core-03'), 'stopped', 'its memory is given up')
})

t.test('`up` logs in on a machine that it has started, and fails if SSH stays closed', async t => {
  const machines = JSON.parse(await orlop.shown('status', '--json'))
  const [other, , key] = machines.map(({ folder }) => join(folder, 'id_ed25519'))
  const own = await readFile(key)
  await writeFile(key, await readFile(other))
  t.match(
    await orlop.refused('up', '--image', image),
    /machine core-03: ssh to port \d+: .*Permission denied.*was not stopped/,
  )
  await writeFile(key, own)
  t.match(await orlop.shown('up', '--image', image), 'cluster is healthy')
  t.match(await said('core-03', 'hostname'), 'core-03')
})
