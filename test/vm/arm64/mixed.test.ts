// One arm64 and two x86-64 machines: one closed cluster, an app on each kind, one update server.

import { join } from 'node:path'
import t from 'tap'
import { DemoServer } from '../../demo/server.ts'
import { MACHINES } from '../apps/lab.ts'
import { inOrder } from '../servers/lib/steps.ts'
import { Site } from '../updates/site.ts'

const [PC, , ARM] = MACHINES
const app = more => `services:\n  web:\n    image: busybox\n    init: true\n    command: sleep 9999\n${more}`

t.setTimeout(0)

await t.test('on machines of both kinds', { timeout: 0 }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab, releases } = site
  const { orlop } = lab
  for (const arch of ['amd64', 'arm64']) await releases.of(arch).offer('0.2.0')
  const server = await DemoServer.start(join(orlop.home, 'server'), releases.folder)
  t.teardown(() => server.close())

  await inOrder(t, {
    'they form a closed cluster with one etcd': async t => {
      await orlop.shown('up', ...MACHINES.slice(0, 2))
      await orlop.shown('up', ARM, '--arch', 'arm64')
      t.comment(await orlop.shown('up'))
      t.strictSame(await lab.lines('uname -m'), ['aarch64', 'x86_64', 'x86_64'])
      await lab.untilListed()
      const health = await lab.script(ARM, 'etcdctl cluster-health')
      t.match(health, /^(member \w+ is healthy.*\n){3}cluster is healthy/, health)
      await orlop.said(ARM, 'etcdctl set /from arm')
      t.match(await orlop.said(PC, 'etcdctl get --quorum /from'), /^arm/)
      const mesh = await lab.script(ARM, 'meshctl status')
      t.match(mesh, /closed/, mesh)
      t.match(await lab.shown('list-machines'), /172\.17\.8\.103\s+orlop\.arch=arm64/)
    },

    'an app has to choose, and runs on its kind': async t => {
      await lab.write({
        'both/compose.yaml': app(''),
        'arm/compose.yaml': app('    platform: linux/arm64\n'),
        'pc/compose.yaml': app('    platform: linux/amd64\n    scale: 3\n'),
      })
      t.match(
        await lab.shown('deploy', '--yes', 'both/compose.yaml'),
        /^1 .*its machines are amd64 and arm64/s,
      )
      for (const name of ['arm', 'pc'])
        t.match(await lab.shown('deploy', '--yes', `${name}/compose.yaml`), /^0 /)
      t.equal(await lab.said('exec', 'arm', 'web', 'uname', '-m'), 'aarch64\n')
      const { services } = await lab.untilReady('pc')
      t.strictSame(
        new Set(services[0].instances.map(({ machine }) => machine.name).sort()),
        new Set(MACHINES.slice(0, 2)),
      )
      t.notMatch(await lab.said('apps'), /both/)
    },

    'one update server gives each its own release': async t => {
      const settings = `printf 'MIRROR=%s\\nSERVER=%s\\n' ${server.forMachines} ${server.forMachines} >> /etc/coreos/update.conf`
      for (const machine of [PC, ARM]) await lab.script(machine, `${settings}; update_engine_client -update`)
      await server.hurry([10_000])
      await server.targetWhenFound('0.2.0')
      for (const machine of [PC, ARM]) {
        t.match(await lab.script(machine, 'update_engine_client -update'), /NEED_REBOOT/, machine)
        t.match(await site.untilBack(machine, 2), { version: '0.2.0', boots: 2 }, machine)
      }
      for (const machine of [PC, ARM]) {
        await lab.script(machine, 'update_engine_client -update')
        t.match(await server.machine(machine), { version: '0.2.0' }, `the server knows of ${machine}`)
      }
      await lab.untilReady('arm')
      t.equal(await lab.said('exec', 'arm', 'web', 'uname', '-m'), 'aarch64\n')
    },
  })
})
