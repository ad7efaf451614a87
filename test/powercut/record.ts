import { mkdir, open } from 'node:fs/promises'
import { join } from 'node:path'
import { qemuImg } from '../../build/vm/machine/host/disk.ts'
import { Machine, type MachineHost } from '../../build/vm/machine/host/machine.ts'
import { GUEST_CPUS } from '../vm/lib/guest.ts'
import { countEntries } from './replay.ts'

/** `Recording` describes a machine's disk writes and their phases. */
export interface Recording {
  /** Path of the log. */
  log: string
  /** Size of the disk, bytes. */
  size: number
  /** Entries in the log when each phase ended. */
  phases: { name: string; end: number }[]
}

/** Larger than any image, so that STATE grows at the first boot. */
const DISK_BYTES = 4 * 1024 ** 3
/** Logging every write and a busy host both cost time. */
const BOOT_TIMEOUT_MS = 600_000

/** `Story` drives the machine during a recording. `ended` closes a phase. */
export type Story = (machine: Machine, ended: (name: string) => Promise<void>) => Promise<void>

/**
 * Boots an image for the first time on a disk that logs every write: first boot with the growth of STATE and the
 * first mark-good, a restart in order with the mark-good of a later boot, and a shutdown.
 */
export async function recordFirstBoots(
  image: string,
  folder: string,
  host: MachineHost,
  note: (line: string) => void,
): Promise<Recording> {
  return await recordWrites({ image, folder, host, note }, async (machine, ended) => {
    await machine.waitBoot({ count: 1, timeoutMs: BOOT_TIMEOUT_MS })
    await ended('first boot')
    // Wait for work that is still running, such as the growth of STATE.
    await machine.ssh.exec('systemctl is-system-running --wait; sync', { timeoutMs: BOOT_TIMEOUT_MS })
    await ended('settled')
    // The answer to this may be lost: the machine goes down under it.
    await machine.ssh.exec('sudo systemctl reboot')
    await machine.waitBoot({ count: 2, timeoutMs: BOOT_TIMEOUT_MS })
    await ended('second boot')
  })
}

/** `recordUpdate` records the writes of a machine that takes an update and starts the new version. */
export async function recordUpdate(
  where: Place,
  update: (machine: Machine) => Promise<void>,
): Promise<Recording> {
  return await recordWrites(where, async (machine, ended) => {
    await machine.waitBoot({ count: 1, timeoutMs: BOOT_TIMEOUT_MS })
    await machine.ssh.exec('systemctl is-system-running --wait; sync', { timeoutMs: BOOT_TIMEOUT_MS })
    await ended('first boot')
    await update(machine)
    await ended('installed')
    await machine.ssh.exec('sudo systemctl reboot')
    await machine.waitBoot({ count: 2, timeoutMs: BOOT_TIMEOUT_MS })
    await ended('new version')
  })
}

/** `Place` names the image to boot, and where its disk and log go. */
export interface Place {
  image: string
  folder: string
  host: MachineHost
  note: (line: string) => void
}

/** Starts a machine on a disk that logs every write, and shuts it down when its story ends. */
export async function recordWrites({ image, folder, host, note }: Place, story: Story): Promise<Recording> {
  await mkdir(folder, { recursive: true })
  const log = join(folder, 'writes.log')
  await (await open(log, 'w')).close()
  const backing = ['-F', 'raw', '-b', image]
  await qemuImg(
    folder,
    ['create', '-q', '-f', 'qcow2', ...backing, 'disk.qcow2', String(DISK_BYTES)],
    host.programs,
  )
  const machine = await Machine.start(
    {
      name: 'powercut',
      cpus: GUEST_CPUS,
      folder,
      disk: {
        blockdevs: [
          'driver=file,node-name=log,filename=writes.log',
          'driver=qcow2,node-name=written,file.driver=file,file.filename=disk.qcow2',
          'driver=blklogwrites,node-name=disk,file=written,log=log,log-super-update-interval=1',
        ],
      },
      unsafeFlush: true,
    },
    host,
  )
  const phases: Recording['phases'] = []
  const ended = async (name: string) => {
    const end = await countEntries(log)
    phases.push({ name, end })
    note(`${name}: ${end} log entries`)
  }
  try {
    await story(machine, ended)
    await machine.powerdown()
    await ended('shutdown')
  } finally {
    await machine.close()
  }
  return { log, size: DISK_BYTES, phases }
}
