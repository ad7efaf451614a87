import { randomUUID } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { buildOutputs } from '../../../build/formats/host/outputs.ts'
import { DISC_SECTOR, planDisc } from '../../../build/fs/iso9660.ts'
import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { ensureKey } from '../../../build/vm/machine/host/ssh.ts'
import { patience } from '../../lib/pace.ts'
import { machineFolder, startMachine } from './guest.ts'
import { type Laboratory, ROOT } from './image.ts'

/** The hardware address of `net0`. */
export const MAC = 'bc:24:11:00:00:01'
/** The guest agent's socket, in the machine's folder. */
export const AGENT_SOCKET = 'agent.sock'

const BOOT_MS = patience(300_000)
/** Proxmox's default, under a model number for which Linux does not isolate page tables: that is slow to emulate. */
const PROCESSOR = 'kvm64,family=6,model=54'
const DRIVE = 'cloudinit.iso'
const HEAD_SECTOR = 16
/** Proxmox's drive has this size, whatever is on it. */
const DRIVE_BYTES = 4 * 1024 * 1024
/** The devices of `qm create` with `--scsi0`, `--ide2`, `--net0 virtio` and `--agent`, in their slots. */
const DEVICES = [
  'pci-bridge,id=pci.1,chassis_nr=1,bus=pci.0,addr=0x1e',
  'pci-bridge,id=pci.2,chassis_nr=2,bus=pci.0,addr=0x1f',
  'piix3-usb-uhci,id=uhci,bus=pci.0,addr=0x1.0x2',
  'usb-tablet,bus=uhci.0,port=1',
  'VGA,bus=pci.0,addr=0x2',
  'virtio-balloon-pci,bus=pci.0,addr=0x3',
  'lsi53c895a,id=scsihw0,bus=pci.0,addr=0x5',
  'scsi-hd,bus=scsihw0.0,scsi-id=0,drive=disk,bootindex=100',
  'virtio-serial,id=qga0,bus=pci.0,addr=0x8',
  'virtserialport,chardev=qga0,name=org.qemu.guest_agent.0',
  `virtio-net-pci,mac=${MAC},netdev=net,bus=pci.0,addr=0x12,romfile=`,
  'ide-cd,bus=ide.1,unit=0,drive=cloudinit',
]

/** The quick image as `orlop build --format qcow2` makes it, with the guest agent. */
export async function proxmoxImage(out: string): Promise<string> {
  const options = { root: ROOT, out, cache: await Cache.open(), progress: silent, quick: true }
  return (await buildOutputs({ ...options, formats: ['qcow2'] })).images.qcow2!
}

/** The bytes of a disc with these files. */
export function discOf(label: string, files: Record<string, string>): Buffer {
  const sizes = new Map(Object.entries(files).map(([path, text]) => [path, Buffer.byteLength(text)]))
  // The layout wants files to boot from. Nothing does, since the disk comes first.
  const boot = { bios: 'boot', uefi: 'boot' }
  const { head, sectors } = planDisc({ label, time: 0, files: new Map([...sizes, ['boot', 512]]), boot })
  const disc = Buffer.alloc(DRIVE_BYTES)
  head.copy(disc, HEAD_SECTOR * DISC_SECTOR)
  for (const [path, text] of Object.entries(files)) disc.write(text, sectors.get(path)! * DISC_SECTOR)
  return disc
}

/**
 * One machine of a Proxmox host. `start` boots it with a drive, and reaches its SSH at an address. Only a serial port is
 * added to Proxmox's defaults, for the end of the boot.
 */
export async function proxmoxHost(t: Test, laboratory: Laboratory, image: string) {
  const folder = await machineFolder(t)
  const { programs } = laboratory.host
  const key = await ensureKey(folder, programs)
  const uuid = randomUUID()
  const start = async (address: string, drive: Buffer, more: string[] = []): Promise<Machine> => {
    await writeFile(join(folder, DRIVE), drive)
    const command = (program: string, args: readonly string[]) =>
      programs.command(
        program,
        args.includes('-netdev') ? [...asProxmox(args, address, uuid), ...more] : args,
      )
    const host = { ...laboratory.host, programs: { ...programs, command } }
    const disk = { base: image, format: 'qcow2' } as const
    const machine = await startMachine(t, { ...laboratory, host }, { folder, disk, diskBus: 'ide' })
    await machine.waitBoot({ timeoutMs: BOOT_MS })
    return machine
  }
  return { folder, key, start }
}

/** Replaces the devices, and takes away the firmware's files, by which other tests hand in their key. */
function asProxmox(args: readonly string[], address: string, uuid: string): string[] {
  const replaced = ['-device', '-fw_cfg', '-cpu']
  const kept = args.filter((word, at) => !replaced.includes(word) && !replaced.includes(args[at - 1] ?? ''))
  // biome-ignore format: each flag stands beside its value
  return [
    ...kept.map(word => word.replace('-:22', `-${address}:22,restrict=on`)),
    '-cpu', PROCESSOR, '-smbios', `type=1,uuid=${uuid}`,
    '-chardev', `socket,id=qga0,path=${AGENT_SOCKET},server=on,wait=off`,
    '-drive', `if=none,id=cloudinit,file=${DRIVE},format=raw,media=cdrom`,
    ...DEVICES.flatMap(device => ['-device', device]),
  ]
}
