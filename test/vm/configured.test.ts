// The qcow2 of `orlop build --user-data`: its configuration acts, and its guest agent answers without a network.

import { once } from 'node:events'
import { stat, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { parseCommandLine } from '../../build/cli/command.ts'
import { buildCommand } from '../../build/cli/host/build.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, said, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const BOOT_MS = patience(300_000)
const ANSWER_MS = patience(60_000)
const BUTANE = `variant: flatcar
version: 1.0.0
storage:
  files:
    - {path: /etc/rack, contents: {inline: seven}}
`

const laboratory = await openLaboratory()
const out = process.env.ORLOP_OUT || join(ROOT, 'out')
const folder = await machineFolder(t)
await writeFile(join(folder, 'rack.bu'), BUTANE)
let printed = ''
await buildCommand.run(
  parseCommandLine(buildCommand, [
    '--quick',
    '--json',
    '--format',
    'qcow2',
    '--user-data',
    join(folder, 'rack.bu'),
  ]),
  {
    root: ROOT,
    out,
    print: line => {
      printed = line
    },
    progress: silent,
    signal: new AbortController().signal,
    interactive: false,
  },
)
const { qcow2 } = JSON.parse(printed).images as { qcow2: string }

t.test('from the first start to a change of mind', async t => {
  t.match(qcow2, /\/configured\/orlop-.*-with-rack\.qcow2$/)
  t.equal((await stat(qcow2)).mode & 0o777, 0o600)
  const socket = join(folder, 'agent.sock')
  const machine = await startMachine(t, laboratory, {
    disk: { base: qcow2, format: 'qcow2' },
    firmwareFiles: { 'opt/io.orlop/config': '#cloud-config\nhostname: from-platform\n' },
    // biome-ignore format: each flag stands beside its value
    extra: [
      '-chardev', `socket,id=agent,path=${socket},server=on,wait=off`, '-device', 'virtio-serial',
      '-device', 'virtserialport,chardev=agent,name=org.qemu.guest_agent.0',
    ],
  })
  const checkAgent = async (when: string) => {
    const port = connect(socket)
    port.write('{"execute":"guest-get-host-name"}\n')
    const [answer] = await once(createInterface(port), 'line', {
      signal: AbortSignal.timeout(ANSWER_MS),
    }).catch(async () => [
      await said(machine, "sudo journalctl -b -u 'orlop-extensions*' -u qemu-guest-agent"),
    ])
    port.destroy()
    t.match(answer, '{"host-name": "from-platform"}', when)
  }
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  await checkAgent('at the first start')
  t.equal(await said(machine, 'sudo cat /etc/rack'), 'seven', "it acts beside the platform's configuration")
  t.equal(await said(machine, 'systemctl is-system-running --wait || systemctl --failed'), 'running')

  await restart(machine)
  await checkAgent('after a restart')
  // A reset removes that folder with the rest of /var.
  await restart(machine, 'sudo rm -r /var/lib/orlop/extensions; sudo systemctl reboot')
  await checkAgent('after its files were lost')

  await said(machine, 'sudo extensionctl remove qemu-agent && sudo systemctl restart orlop-extensions-oem')
  t.equal(await said(machine, 'extensionctl list; ls /oem/extensions'), 'no extensions\nsets.json')
})
