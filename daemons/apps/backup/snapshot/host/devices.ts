// The calls of dmsetup. None is `suspend`: `resume` freezes, switches and thaws in one system call, so a process that
// dies cannot leave a file system frozen.

import { readFile } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { runTool } from '#lib/host/run.ts'
import { type Mount, parseMounts } from '../mounts.ts'
import { parseOrigin } from '../tables.ts'
import { STATE } from '../volumes.ts'

export const ORIGIN = STATE.origin
export const COW = STATE.cow
export const SNAPSHOT = STATE.snapshot

export interface Device {
  /** `MAJOR:MINOR` */
  number: string
  /** The kernel makes this node, so it is there before udev has made any link. */
  node: string
}

/** `dmsetup` does not wait for udev, which may itself wait for STATE. */
export async function dmsetup(words: readonly string[], table?: string): Promise<string> {
  try {
    return (await runTool('dmsetup', ['--noudevsync', ...words], { input: table })).toString()
  } catch (cause) {
    if (!(cause instanceof UserError)) throw cause
    // Its last line is always "Command failed.", and the kernel logs the reason.
    throw new UserError(`'dmsetup ${words.join(' ')}' failed (${cause.message})`, 'see dmesg', { cause })
  }
}

/** `listDevices` asks dmsetup, since /sys lacks a device whose maker was killed before it had loaded a table. */
export async function listDevices(): Promise<Map<string, Device>> {
  const text = await dmsetup(['info', '-c', '--noheadings', '--separator', ':', '-o', 'major,minor,name'])
  return new Map(
    [...text.matchAll(/^(\d+):(\d+):(.+)$/gm)].map(([, major, minor, name]) => [
      name!,
      { number: `${major}:${minor}`, node: `/dev/dm-${minor}` },
    ]),
  )
}

/** `createDevice` makes a device and activates its table. */
export async function createDevice(
  name: string,
  table: string,
  flags: readonly string[] = [],
): Promise<Device> {
  await dmsetup(['create', name, ...flags], table)
  const device = (await listDevices()).get(name)
  if (device === undefined) throw new UserError(`another program has removed the device ${name}`)
  return device
}

/** `readOrigin` returns the table that is active under a volume. */
export async function readOrigin(origin: string = ORIGIN): Promise<ReturnType<typeof parseOrigin>> {
  return parseOrigin(await dmsetup(['table', origin]))
}

/** `readMounts` lists the mounts of this process's namespace. */
export async function readMounts(): Promise<Mount[]> {
  return parseMounts(await readFile('/proc/self/mountinfo', 'utf8'))
}
