// A machine that runs containers: their limits and ports, and that they return after a restart and after an update.

import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage } from '../../build/host/image.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'

const CARD = '52:54:00:12:00:01'
const BOND = `mkdir -p /etc/systemd/network; cd /etc/systemd/network
printf '[NetDev]\\nName=bond0\\nKind=bond\\n[Bond]\\nMode=active-backup\\n' > 10-bond0.netdev
printf '[Match]\\nPermanentMACAddress=${CARD}\\n[Network]\\nBond=bond0\\n' > 10-card.network
printf '[Match]\\nName=bond0\\n[Link]\\nRequiredForOnline=no\\n' > 20-bond0.network`

t.setTimeout(FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const work = await machineFolder(t)
const { cache } = laboratory
const out = join(work, 'out')
const { images } = await buildImage({
  root: ROOT,
  out,
  cache,
  progress: silent,
  quick: true,
  version: '85.0.0',
})
const releases = await Releases.open(join(work, 'releases'))
t.teardown(() => releases.close())
const machine = await startMachine(t, laboratory, {
  disk: { base: images.raw, format: 'raw' },
  extra: [
    '-netdev',
    'hubport,id=spare,hubid=9',
    '-device',
    `virtio-net-pci,netdev=spare,mac=${CARD},addr=0x10`,
  ],
})
await Promise.all([machine.waitBoot({ timeoutMs: BOOT_MS }), releases.offer('86.0.0')])
const run = script => asRoot(machine, script)
const answer = () => run(once('curl -fsS -m 5 http://127.0.0.1:8080/'))

t.test('without containers Docker stays off', async t => {
  await run(once('journalctl -b -u orlop-docker-wanted -o cat | grep -i skipped'))
  t.equal(await run('systemctl is-active docker.service'), 'inactive')
  t.equal(await run('systemctl --failed --plain --no-legend'), '')
})

t.test('the defaults of a container', async t => {
  const web = 'mkdir /www; echo hello > /www/index.html; exec httpd -f -h /www'
  const started = await run(
    `docker run -q -d --name web --restart=always --stop-timeout 1 -p 8080:80 -p 53:53/udp -p 53:53 busybox sh -c '${web}'`,
  )
  t.match(started, /^[0-9a-f]{64}$/, 'it gets port 53')
  t.equal(
    await run(`docker exec web sh -c 'ulimit -n; ulimit -c; cat /proc/1/attr/current'`),
    '1048576\n0\ndocker-default (enforce)',
  )
  t.match(await run('cat /etc/resolv.conf'), /^nameserver 10\.0\.2\.3$/m)
  t.equal(await answer(), 'hello')
})

t.test('a disk that is enlarged while the machine runs', async t => {
  await machine.qmp.execute('block_resize', { 'node-name': 'disk', size: 12 * 1024 ** 3 })
  t.match(await run(once('df --output=size -BG /state | grep 11G')), /11G/)
})

t.test('after a restart', async t => {
  await reboot(machine, `${BOND}; systemctl reboot`)
  t.equal(await answer(), 'hello', 'the container answers')
  t.equal(await run('cat /sys/class/net/bond0/address'), CARD, 'a bond has the address of its card')
})

t.test('after an update', async t => {
  const update = `echo MIRROR=${releases.mirror} > /etc/coreos/update.conf; update_engine_client -update`
  t.match(await run(update), /UPDATED_NEED_REBOOT/)
  await reboot(machine)
  t.equal(await run('. /etc/os-release; echo $VERSION_ID'), '86.0.0')
  t.equal(await answer(), 'hello', 'the container answers')
  t.comment(await run('journalctl -b -u orlop-docker-wanted -o cat'))
})
