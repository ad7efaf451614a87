import { mkdir, realpath } from 'node:fs/promises'
import { posix } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { realPlace } from '../../plan/places.ts'
import { complaint, locate, readText, runProgram, type Target } from './machine.ts'

export interface Mounted {
  source: string
  /** The folder of the file system that is mounted: `/`, except for a bind mount. */
  root: string
}

/** `DEVICE_SECONDS` limits the wait for devices, counted from udev's start, as systemd's own wait for them is. */
export const DEVICE_SECONDS = 90
/** Late in a boot, a device that was just plugged in still needs a moment. */
const DEVICE_SECONDS_MIN = 5
const POLL_MS = 200

/** `waitForDevices` waits for all devices together, and returns the nodes of those that appeared. */
export async function waitForDevices(devices: readonly string[]): Promise<Map<string, string>> {
  const nodes = new Map<string, string>()
  let end: number | undefined
  for (;;) {
    for (const device of devices) {
      const node = await realpath(device).catch(() => undefined)
      if (node !== undefined) nodes.set(device, node)
    }
    if (devices.every(device => nodes.has(device))) return nodes
    end ??= Math.max((await udevStart()) + DEVICE_SECONDS, seconds() + DEVICE_SECONDS_MIN)
    if (seconds() >= end) return nodes
    await sleep(POLL_MS)
  }
}

/** `seconds` reads the monotonic clock, which systemd's timestamps use too. */
function seconds(): number {
  return process.hrtime()[0]
}

async function udevStart(): Promise<number> {
  const words = ['show', '-P', 'InactiveExitTimestampMonotonic', 'systemd-udev-trigger.service']
  const ran = await runProgram('systemctl', words).catch(() => undefined)
  return Number(ran?.stdout) / 1e6 || 0
}

/** `mountedOn` returns the topmost mount on a path, if there is one. */
export async function mountedOn(path: string, target: Target): Promise<Mounted | undefined> {
  const text = (await readText(locate(target, '/proc/self/mountinfo'))) ?? ''
  const plain = (field = '') =>
    field.replaceAll(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)))
  const fields = text
    .split('\n')
    .map(line => line.split(' '))
    .findLast(fields => plain(fields[4]) === path)
  if (fields === undefined) return undefined
  const source = plain(fields[fields.indexOf('-') + 2])
  const node = source.startsWith('/dev/mapper/') ? await realpath(source).catch(() => source) : source
  return { source: node, root: plain(fields[3]) }
}

/** `followLinks` resolves the links in the part of a path that exists. */
export async function followLinks(path: string, target: Target): Promise<string> {
  if (path === '/') return path
  const real = await realpath(locate(target, path)).catch(() => undefined)
  if (real !== undefined) return posix.join('/', posix.relative(await realpath(target.root), real))
  return posix.join(await followLinks(posix.dirname(path), target), posix.basename(path))
}

/** `makeMountPoint` creates a mount point, and refuses one that systemd would refuse at the next boot. */
export async function makeMountPoint(path: string, target: Target): Promise<void> {
  const real = await followLinks(path, target)
  if (realPlace(real) !== realPlace(path))
    throw new UserError(`nothing can be mounted on ${path}: it is behind a link; use ${real}`)
  await mkdir(locate(target, path), { recursive: true, mode: 0o755 }).catch(
    (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EEXIST' && error.code !== 'ENOTDIR') throw error
      throw new UserError(`nothing can be mounted on ${path}: a file is in the way`)
    },
  )
}

/**
 * `mount` runs mount(8), with the path last. A systemd job is not used, because it could wait for
 * coreos-cloudinit.service itself.
 */
export async function mount(words: readonly string[], path: string, target: Target): Promise<void> {
  const ran = await target.run('mount', [...words, locate(target, path)])
  // The last line only refers to dmesg.
  const reason = ran.stderr.split('\n')[0]?.replace(/^mount: [^:]*: /, '') || complaint(ran)
  if (ran.status !== 0) throw new UserError(`${path} cannot be mounted: ${reason.replace(/\.$/, '')}`)
}

/** `unmount` unmounts a path. It does not stop the mount's unit, which would cancel the jobs that require it. */
export async function unmount(path: string, target: Target, words: readonly string[] = []): Promise<void> {
  const ran = await target.run('umount', [...words, locate(target, path)])
  if (ran.status !== 0) throw new UserError(`${path} cannot be unmounted: ${complaint(ran)}`)
}
