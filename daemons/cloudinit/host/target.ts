import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { runProgram, type Target } from '../apply/host/machine.ts'
import { waitForDevices } from '../apply/host/mounting.ts'

const DAY_MS = 86_400_000

/** `thisMachine` returns the running system as the target of plans. */
export function thisMachine(log: (line: string) => void, warn: (line: string) => void = log): Target {
  return {
    root: '/',
    run: runProgram,
    chown: process.getuid?.() === 0,
    today: Math.floor(Date.now() / DAY_MS),
    log,
    warn,
    devices: waitForDevices,
  }
}

const SCSI = '/sys/bus/scsi/devices'
/** Block devices that the kernel makes by itself. */
const NO_DISK = /^(loop|ram|zram|dm-|md|nbd)/
const SETTLE_SECONDS = 10
/** The SCSI type of an optical drive. The kernel presents every such drive as SCSI. */
const DISC_DRIVE = '5'

/**
 * Waits until udev knows the label of each disk, as a config drive is found by that. A machine with one disk has none,
 * and does not wait.
 */
export async function settleDisks(): Promise<void> {
  if (await mayHoldDrive('/')) await runProgram('udevadm', ['settle', `--timeout=${SETTLE_SECONDS}`])
}

/**
 * `mayHoldDrive` tells whether there is another disk than the one of the system, or an optical drive. Early in the boot
 * the latter is not a block device yet, because udev has still to load its driver.
 */
export async function mayHoldDrive(root: string): Promise<boolean> {
  // Devices come and go while they are probed, so any error counts as absent.
  const list = (path: string) => readdir(join(root, path)).catch((): string[] => [])
  const disks = (await list('/sys/block')).filter(name => !NO_DISK.test(name))
  if (disks.length > 1) return true
  const devices = (await list(SCSI)).map(name =>
    readFile(join(root, SCSI, name, 'type'), 'latin1').catch(() => ''),
  )
  return (await Promise.all(devices)).some(type => type.trim() === DISC_DRIVE)
}
