// The box of Vagrant in the real VirtualBox, with all that its own Vagrantfile and the project's ask for. Vagrant refuses a
// VirtualBox without its kernel driver, so the test gives VBoxManage the commands. The boot is followed as far as GRUB's
// choice: ova.test.ts boots the same system to its end.

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { openArchive } from '../../kits/lib/archive.ts'
import { type Call, lacksRuby, loadVagrantfile, projectFolder } from '../../kits/lib/vagrantfile.ts'
import { patience } from '../../lib/pace.ts'
import { openLaboratory, testImage } from '../lib/image.ts'
import { unpackVirtualBox } from './lib/packages.ts'
import { HOME, VirtualBox } from './lib/virtualbox.ts'

const NAME = 'core-01'
const GRUB_MS_MAX = patience(15 * 60_000)
/** It has every setting that reaches VirtualBox, each with another value than the box's own. */
const CONFIG = `$vm_memory = 1280
$vm_cpus = 1
$vb_cpuexecutioncap = 90
$forwarded_ports = { 80 => 8080 }
$expose_docker_tcp = 12375
$enable_serial_logging = true
`
/** These change what Vagrant does, and nothing in the machine. */
const FOR_VAGRANT = ['gui=', 'check_guest_additions=', 'functional_vboxsf=', 'post_up_message=']

/** `commandsFor` returns VBoxManage's commands for a call of a Vagrantfile. It throws for a setting that it does not know. */
function commandsFor([path, value, options]: Call): string[][] {
  const modify = (...words: unknown[]) => [['modifyvm', NAME, ...words.map(String)]]
  const setting = path.split('.').at(-1)!
  if (setting === 'network') {
    const { virtualbox__intnet: internal, host_ip, host, guest } = options as Record<string, unknown>
    if (value === 'forwarded_port') return modify('--natpf1', `tcp${host},tcp,${host_ip},${host},,${guest}`)
    return modify('--nic2', 'intnet', '--intnet2', internal, '--cableconnected2', 'on')
  }
  if (!path.includes('.virtualbox.') || FOR_VAGRANT.includes(setting)) return []
  if (setting === 'customize') return [JSON.parse(String(value).replace(':id', `"${NAME}"`))]
  const flag = { 'memory=': '--memory', 'cpus=': '--cpus', 'base_mac=': '--macaddress1' }[setting]
  if (flag === undefined) throw new Error(`the test does not know what ${path} does to a machine`)
  return modify(flag, value)
}

t.setTimeout(0)
const unpacked = await unpackVirtualBox(await openLaboratory())
const skip = unpacked.kind === 'missing' ? unpacked.reason : await lacksRuby()

t.test('the box takes the settings of the Vagrantfiles, and starts', { skip, timeout: 0 }, async t => {
  if (unpacked.kind === 'missing') return
  const { kits } = await testImage({ kits: ['vagrant'] })
  const box = await openArchive(t, kits.vagrant!.find(path => path.endsWith('virtualbox.box'))!)
  const host = await VirtualBox.open(t, unpacked.root)
  await cp(box.folder, join(host.folder, 'box'), { recursive: true })
  const imported = await host.manage('import', 'box/box.ovf', '--vsys', '0', '--vmname', NAME)
  t.notMatch(imported.stderr, /warning/i)

  const project = await projectFolder(t, { 'config.rb': CONFIG, 'host.rb': "VBOX_NETWORKS = 'none'\n" })
  await host.type('mkdir log')
  for (const folder of [box.folder, project]) {
    const { code, stderr, calls } = await loadVagrantfile(folder, ['up'], { RUBYOPT: `-r${project}/host.rb` })
    if (code !== 0) throw new Error(stderr)
    for (const command of calls.flatMap(commandsFor)) {
      const words = command.map(word => word.replace(project, HOME))
      t.equal((await host.manage(...words)).stderr, '', `VBoxManage ${words.join(' ')}`)
    }
  }
  const log = `log/${NAME}-serial.txt`
  t.has(await host.settings(NAME), {
    memory: '1280',
    cpus: '1',
    cpuexecutioncap: '90',
    ioapic: 'on',
    nic1: 'nat',
    nic2: 'intnet',
    nictype2: '82540EM',
    uartmode1: `file,${HOME}/${log}`,
    'Forwarding(0)': 'tcp12375,tcp,127.0.0.1,12375,,2375',
    'Forwarding(1)': 'tcp8080,tcp,127.0.0.1,8080,,80',
  })

  // An internal network needs the kernel driver, so the second card stays and is attached to nothing.
  await host.manage('modifyvm', NAME, '--nic2', 'null')
  await host.start(NAME)
  t.strictSame(await host.untilMarker(NAME, log, 'grub', GRUB_MS_MAX), [
    { kind: 'grub', slot: 'a', tries: 2 },
  ])
})
