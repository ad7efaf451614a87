// Machines that start from `orlop pxe` by iPXE, in the ROM of their card or loaded by UEFI: one that runs from memory, one that is
// installed and then starts from its disk, and three that form a cluster.

import { copyFile, mkdir, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Netboot } from '../../build/vm/machine/arguments.ts'
import type { Machine } from '../../build/vm/machine/host/machine.ts'
import type { MachineOptions } from '../../build/vm/machine/plan.ts'
import { startSwitch, stopSwitch } from '../../build/vm/switch/host/start.ts'
import { openOriginals } from '../compat/lib/programs.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { Orlop } from './lib/orlop.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const BOOT_MS = patience(240_000)
const INSTALL_MS = patience(400_000)
const SERVED = /is served at http:\/\/127\.0\.0\.1:(\d+)\//
const GIB = 1 << 30
const USER_DATA =
  '#cloud-config\nhostname: {{hostname}}\nwrite_files:\n  - {path: /etc/rack, content: "{{rack}}"}\n'

const laboratory = await openLaboratory()
const { version } = await testImage({ kits: ['pxe'] })

/** Starts the server of a user with these machines; gives the address at which guests of QEMU's own network find it. */
async function serve(t: Test, folder: string, machines: string, userData = USER_DATA): Promise<string> {
  const file = join(folder, 'machines.yml')
  await writeFile(file, machines)
  await writeFile(join(folder, 'user-data'), userData)
  const words = ['--listen', '127.0.0.1:0', '--machines', file, '--image', version]
  const terminal = new Orlop(folder).open('pxe', ...words)
  t.teardown(async () => {
    terminal.write('\x03')
    await terminal.ended
  })
  const found = await terminal.waitFor(SERVED, { timeoutMs: patience(60_000) })
  return `http://10.0.2.2:${SERVED.exec(found)![1]}/boot.ipxe`
}

/** A machine with an empty disk, which asks the network first. */
async function startFromServer(
  t: Test,
  netboot: Netboot,
  options: Partial<MachineOptions> = {},
): Promise<Machine> {
  const folder = await machineFolder(t)
  const file = join(folder, 'empty.raw')
  await writeFile(file, '')
  await truncate(file, 4 * GIB)
  return await startMachine(t, laboratory, { folder, disk: { file, format: 'raw' }, netboot, ...options })
}

/** `loaderFor` returns the files of a TFTP server beside `orlop pxe`, for firmware without iPXE. */
async function loaderFor(t: Test, script: string): Promise<Netboot['tftp']> {
  const folder = join(await machineFolder(t), 'tftp')
  await mkdir(folder, { recursive: true })
  const file = 'snponly.efi'
  await copyFile((await openOriginals()).path(`usr/lib/ipxe/${file}`), join(folder, file))
  await writeFile(join(folder, 'autoexec.ipxe'), `#!ipxe\ndhcp\nchain ${script}\n`)
  return { folder, file }
}

for (const firmware of ['bios', 'uefi'] as const)
  t.test(`a machine with 512 MiB runs from memory (${firmware})`, async t => {
    const mac = '52:54:00:00:00:01'
    // docs/pxe.md, "UEFI with little memory"
    const kernel = firmware === 'uefi' ? ' kernel: mem=1T,' : ''
    const machines = `machines:\n  - {mac: "${mac}",${kernel} hostname: core-07, user_data: user-data, vars: {rack: a3}}\n`
    const script = await serve(t, await machineFolder(t), machines)
    const netboot = firmware === 'bios' ? { script, mac } : { script, mac, tftp: await loaderFor(t, script) }
    const machine = await startFromServer(t, netboot, { firmware, memoryMiB: 512 })
    await machine.console.waitFor('ORLOP: initrd slot=none root mounted', { timeoutMs: BOOT_MS })
    await machine.ssh.waitReady(BOOT_MS)
    t.equal(await said(machine, 'systemctl is-system-running --wait'), 'running')
    t.equal(await said(machine, 'hostname; cat /etc/rack'), 'core-07\na3')
    if (firmware === 'uefi') {
      const code = await said(machine, 'sudo grep "Kernel code" /proc/iomem')
      t.ok(Number.parseInt(code, 16) <= 32 << 20, `the start was not luck: ${code}`)
      t.notMatch(await said(machine, 'sudo grep -m1 " _text$" /proc/kallsyms'), /^ffffffff81000000/, 'KASLR')
    }
    await machine.close()
  })

t.test('a machine with UEFI and too little memory says what to do', async t => {
  const mac = '52:54:00:00:00:03'
  const script = await serve(t, await machineFolder(t), `machines:\n  - {mac: "${mac}"}\n`)
  const netboot = { script, mac, tftp: await loaderFor(t, script) }
  const machine = await startFromServer(t, netboot, { firmware: 'uefi', memoryMiB: 400 })
  const [line] = await machine.console.waitFor(/Orlop: the kernel did not start.*\n/, { timeoutMs: BOOT_MS })
  t.match(line, 'give this machine 1 GiB')
  await machine.close()
})

t.test('a machine installs itself once, and starts from its disk from then on', async t => {
  const mac = '52:54:00:00:00:02'
  const profile = `{mac: "${mac}", hostname: core-08, boot: install, disk: smallest, user_data: user-data, vars: {rack: b1}}`
  const script = await serve(t, await machineFolder(t), `machines:\n  - ${profile}\n`)
  const machine = await startFromServer(t, { script, mac })
  await machine.console.waitFor('ORLOP: initrd slot=none root mounted', { timeoutMs: BOOT_MS })
  await machine.console.waitFor('ORLOP: initrd slot=a root mounted', { timeoutMs: INSTALL_MS })
  await machine.ssh.waitReady(BOOT_MS)
  t.equal(await said(machine, 'hostname; cat /etc/rack'), 'core-08\nb1')
  await machine.close()
})

t.test('three machines form a cluster', async t => {
  const members = [1, 2, 3].map(number => ({
    name: `pxe-${number}`,
    mac: `52:54:00:00:01:0${number}`,
    address: `172.17.8.${100 + number}`,
    shared: `02:00:00:00:01:0${number}`,
  }))
  const line = ({ name, mac, address, shared }: (typeof members)[0]) =>
    `  - {mac: "${mac}", hostname: ${name}, user_data: user-data, vars: {address: ${address}, card: "${shared}"}}\n`
  const folder = await machineFolder(t)
  const script = await serve(
    t,
    folder,
    `machines:\n${members.map(line).join('')}`,
    `#cloud-config
hostname: {{hostname}}
coreos:
  etcd2:
    name: {{hostname}}
    initial-cluster: ${members.map(({ name, address }) => `${name}=http://${address}:2380`).join()}
    initial-advertise-peer-urls: http://{{address}}:2380
    advertise-client-urls: http://{{address}}:2379
    listen-peer-urls: http://0.0.0.0:2380
    listen-client-urls: http://0.0.0.0:2379
  units:
    - name: 10-cluster.network
      content: |
        [Match]
        MACAddress={{card}}
        [Network]
        Address={{address}}/24
    - name: etcd2.service
      command: start
`,
  )
  const shared = join(folder, 'switch')
  const names = members.map(({ name }) => name)
  const hub = await startSwitch(shared, names, { address: '172.17.8.1', domain: 'orlop.internal' })
  hub.close()
  t.teardown(() => stopSwitch(shared))
  const machines: Machine[] = []
  for (const { name, mac, shared: card } of members) {
    const switchPort = { socket: join(shared, `${name}.sock`), mac: card }
    machines.push(await startFromServer(t, { script, mac }, { switchPort }))
  }
  for (const machine of machines) await machine.ssh.waitReady(INSTALL_MS)
  const [first, , third] = machines as [Machine, Machine, Machine]
  await said(first, 'until etcdctl cluster-health | grep "cluster is healthy"; do sleep 1; done')
  await said(first, 'etcdctl set /from memory')
  t.equal(await said(third, 'etcdctl get /from'), 'memory')
})
