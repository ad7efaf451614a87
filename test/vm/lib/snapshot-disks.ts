// A machine with an ext4 data disk of each kind: a rented volume, an encrypted one, Docker's, and a partition in fstab.

import { truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { attach } from './disks.ts'
import { ONE_CPU } from './encrypted.ts'
import { machineFolder, startMachine } from './guest.ts'
import { openLaboratory, testImage } from './image.ts'
import { BOOT_MS } from './shell.ts'

export const RENTED = '/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_rented'
export const RENTED_BYTES = 2 * 1024 ** 3
/** Clouds attach volumes by SCSI, which lets a disk go without asking the machine. */
export const RENTED_DEVICE = { driver: 'scsi-hd', id: 'volume', drive: 'rented', serial: 'rented' }

export const CONFIG = `variant: flatcar
version: 1.2.0
storage:
  disks:
    - {device: /dev/disk/by-id/virtio-listed, partitions: [{label: listed}]}
  luks:
    - {name: vault, device: /dev/disk/by-id/virtio-vault, options: [--pbkdf=pbkdf2, --pbkdf-force-iterations=1000]}
  filesystems:
    - {device: ${RENTED}, format: ext4, label: DATA, path: /mnt/data, with_mount_unit: true, mount_options: [discard]}
    - {device: /dev/mapper/vault, format: ext4, path: /mnt/vault, with_mount_unit: true}
    - {device: /dev/disk/by-id/virtio-docker, format: ext4, path: /var/lib/docker, with_mount_unit: true}
    - {device: /dev/disk/by-partlabel/listed, format: ext4, label: LISTED}
  files:
    - {path: /etc/fstab, append: [{inline: "LABEL=LISTED /srv/listed auto nofail,_netdev 0 2\\n"}]}
`

/** `startWithDisks` boots this checkout with `CONFIG`. */
export async function startWithDisks(t: Test): Promise<Machine> {
  const [{ images }, folder] = [await testImage({ quick: true }), await machineFolder(t)]
  const file = join(folder, 'rented.img')
  await writeFile(file, '')
  await truncate(file, RENTED_BYTES)
  const { driver, ...properties } = RENTED_DEVICE
  const machine = await startMachine(t, await openLaboratory(), {
    ...ONE_CPU,
    folder,
    disk: { base: images.raw, format: 'raw', sizeBytes: 8 * 1024 ** 3 },
    firmwareFiles: { 'opt/io.orlop/config': CONFIG },
    extra: [
      ...['-blockdev', `driver=raw,node-name=rented,discard=unmap,file.driver=file,file.filename=${file}`],
      ...['-device', 'virtio-scsi-pci'],
      ...['-device', [driver, ...Object.entries(properties).map(pair => pair.join('='))].join()],
      ...(await attach(folder, ['vault', 'docker', 'listed'], 800)),
    ],
  })
  await machine.waitBoot({ timeoutMs: BOOT_MS })
  return machine
}
