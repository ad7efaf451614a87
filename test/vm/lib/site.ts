// This script runs as root in its own network. It starts a DHCP server that knows nothing of Orlop, the boot server of
// `orlop pxe` with the dnsmasq that it configures, and diskless BIOS and UEFI machines. It prints their host names.
//
//   site ── veth ──┐
//   DHCP           br0 192.168.50.2: orlop pxe, dnsmasq (proxy, TFTP)
//   machine ─ tap ─┘

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Firmware } from '../../../build/vm/machine/arguments.ts'
import { Machine } from '../../../build/vm/machine/host/machine.ts'
import { openOriginals } from '../../compat/lib/programs.ts'
import { typed } from '../../lib/manual.ts'
import { patience } from '../../lib/pace.ts'
import { openLaboratory } from './image.ts'
import { Orlop } from './orlop.ts'

const BOOT_MS = patience(400_000)
const OURS = '192.168.50.2'
const PORT = 8080
const MAC = '52:54:00:00:02:01'

const [folder, version] = process.argv.slice(2) as [string, string]
const run = promisify(execFile)
const ip = async (...words: string[]): Promise<void> => void (await run('ip', words))
const programs = await openOriginals()

/** Starts dnsmasq; it ends with this network's last process. */
function startDnsmasq(words: readonly string[], before: readonly string[] = []): void {
  const { file, args, env } = programs.command('dnsmasq', ['--keep-in-foreground', '--user=root', ...words])
  const [first, ...others] = [...before, file, ...args]
  spawn(first!, others, { env: { ...process.env, ...env }, stdio: ['ignore', 'ignore', 'inherit'] })
}

await ip('link', 'set', 'lo', 'up')
await ip('link', 'add', 'br0', 'type', 'bridge')
await ip('addr', 'add', `${OURS}/24`, 'dev', 'br0')
await ip('tuntap', 'add', 'tap0', 'mode', 'tap')

// The site's own DHCP server runs in a separate network namespace.
const site = spawn('unshare', ['--net', 'sh', '-c', 'echo made; exec sleep infinity'])
await once(site.stdout, 'data')
const within = ['nsenter', `--net=/proc/${site.pid}/ns/net`]
await ip('link', 'add', 'site0', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', String(site.pid))
for (const words of ['addr add 192.168.50.1/24 dev eth0', 'link set eth0 up'])
  await run(within[0]!, [...within.slice(1), 'ip', ...words.split(' ')])
for (const port of ['site0', 'tap0']) await ip('link', 'set', port, 'master', 'br0', 'up')
await ip('link', 'set', 'br0', 'up')
const range = '--dhcp-range=192.168.50.100,192.168.50.150,1h'
const leases = `--dhcp-leasefile=${join(folder, 'leases')}`
startDnsmasq(
  ['--conf-file=/dev/null', '--port=0', '--interface=eth0', '--bind-interfaces', range, leases],
  within,
)

// Our boot server is set up with the commands from its manual.
const orlop = new Orlop(folder)
const wordsOf = (line: string): string[] =>
  line
    .replace(/^.* orlop -- /, '')
    .replace('10.0.0.2:8080', `${OURS}:${PORT}`)
    .split(' ')
const printed = typed('pxe.md', 'npm run --silent orlop -- pxe').replace(/ \|.*/, '')
const configuration = await orlop.shown(...wordsOf(printed))
// Debian's package ipxe puts the programs there when it is installed.
const text = configuration.replaceAll('\r', '').replace('/usr/lib/ipxe', programs.path('usr/lib/ipxe'))
await writeFile(join(folder, 'dnsmasq.conf'), text)
startDnsmasq([`--conf-file=${join(folder, 'dnsmasq.conf')}`])
await writeFile(join(folder, 'user-data'), '#cloud-config\nhostname: {{hostname}}\n')
const machines = join(folder, 'machines.yml')
await writeFile(machines, `machines:\n  - {mac: "${MAC}", hostname: core-07, user_data: user-data}\n`)
const line = typed('pxe.md', 'npm run orlop -- pxe').replace('machines.yml', machines)
const server = orlop.open(...wordsOf(line), '--image', version)
await server.waitFor('is served at', { timeoutMs: patience(60_000) })

const { host } = await openLaboratory()

/** `startFrom` starts a machine that can boot only over the bridge, and returns its host name. */
async function startFrom(firmware: Firmware): Promise<string> {
  const own = join(folder, firmware)
  await mkdir(own)
  const disk = join(own, 'empty.raw')
  await writeFile(disk, new Uint8Array(1 << 20))
  const rom = firmware === 'uefi' ? ',romfile=' : ''
  const machine = await Machine.start(
    {
      name: firmware,
      folder: own,
      firmware,
      disk: { file: disk, format: 'raw' },
      // biome-ignore format: each flag stands beside its value
      extra: [
        '-netdev', 'tap,id=site,ifname=tap0,script=no,downscript=no',
        '-device', `virtio-net-pci,netdev=site,mac=${MAC},bootindex=0${rom}`,
      ],
    },
    host,
  )
  try {
    await machine.console.waitFor('ORLOP: initrd slot=none root mounted', { timeoutMs: BOOT_MS })
    await machine.ssh.waitReady(BOOT_MS)
    return (await machine.ssh.output('hostname')).trim()
  } finally {
    await machine.close()
  }
}

const names = { bios: await startFrom('bios'), uefi: await startFrom('uefi') }
process.stdout.write(`${JSON.stringify(names)}\n`)
process.exit(0)
