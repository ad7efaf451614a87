import { posix } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { type Disk, disksOf, type MountPoint, mountProblems } from '../../plan/mounts.ts'
import { escapePath, isWithin, realPlace } from '../../plan/places.ts'
import type { FilesystemStep, Plan, Step } from '../../plan/plan.ts'
import { lstatIfThere } from './files.ts'
import { applyFilesystem } from './filesystems.ts'
import { locate, type Target } from './machine.ts'
import { DEVICE_SECONDS, followLinks, makeMountPoint, mount, mountedOn, unmount } from './mounting.ts'

/**
 * No further disk is begun after this time. With one more mkfs it stays within the units' TimeoutStartSec and the
 * boot's deadline, so that keys are installed however slow the disks are.
 */
export const DISKS_MS_MAX = 280_000
const ENABLED = ['local-fs.target.wants', 'local-fs.target.requires', 'multi-user.target.wants']

type WhyNot = (step: FilesystemStep) => Promise<unknown>

/** `Disks` makes the file systems of a plan, and keeps them mounted while its files are written. */
export class Disks {
  /** The file systems in the order in which they must be applied. */
  readonly steps: FilesystemStep[]
  /** The mount points of failed file systems without which Docker must not start. */
  readonly missed: MountPoint[] = []
  /** The mount units of file systems that have never been ready, which nothing may start. */
  readonly unready = new Set<string>()
  readonly #target: Target
  readonly #whyNot: WhyNot
  readonly #disks: Map<FilesystemStep, Disk>
  readonly #problems: ReadonlyMap<Step, string>
  readonly #failed = new Set<Disk>()
  /** The mount points that can be mounted, by their real place. */
  readonly #places = new Map<string, { disk: Disk; point: MountPoint }>()
  /** The mount points that were mounted here, outer ones first. */
  readonly #mounted: MountPoint[] = []
  readonly #began = performance.now()
  #nodes: Promise<ReadonlyMap<string, string>> | undefined

  /** @param whyNot returns the error of a file system that the check of the whole plan has refused */
  constructor(plan: Plan, target: Target, whyNot: WhyNot = async () => undefined) {
    this.#whyNot = whyNot
    this.#target = target
    this.#disks = new Map(disksOf(plan).map(disk => [disk.step, disk]))
    this.#problems = mountProblems(plan)
    this.steps = [...this.#disks.keys()]
    for (const disk of this.#disks.values())
      if (!this.#problems.has(disk.step))
        for (const point of disk.points) this.#places.set(realPlace(point.path), { disk, point })
  }

  /** `ready` returns the mount points of the file systems that did not fail. */
  ready(): MountPoint[] {
    return [...this.#places.values()].filter(({ disk }) => !this.#failed.has(disk)).map(({ point }) => point)
  }

  /** `hasFailed` tells whether a mount or swap unit belongs to a file system that failed. */
  hasFailed(name: string): boolean {
    return [...this.#failed].some(
      ({ step, points }) =>
        name === `${escapePath(step.device)}.swap` || points.some(({ unit }) => unit?.step.name === name),
    )
  }

  /** Makes a file system if need be, mounts it, and returns whether anything changed. */
  async apply(step: FilesystemStep): Promise<boolean> {
    const disk = this.#disks.get(step)!
    try {
      return await this.#prepare(disk)
    } catch (error) {
      this.#failed.add(disk)
      if (disk.points.length === 0 || this.#problems.has(step)) throw error
      for (const point of disk.points) await this.#noteMissing(point)
      const reason = describeFailure(error)
      if (reason === undefined) throw error
      const paths = disk.points.map(({ path }) => path).join(', ')
      const docker = disk.points.some(point => this.missed.includes(point))
        ? ', and Docker does not start'
        : ''
      throw new UserError(`${reason}; nothing is written to ${paths}${docker}`)
    }
  }

  /** `placeOf` says whether a path lies on a disk of the plan, and whether that disk is mounted. */
  async placeOf(path: string): Promise<'system' | 'disk' | 'failed'> {
    if (this.#places.size === 0) return 'system'
    const parent = await followLinks(posix.dirname(path), this.#target)
    const found = this.#diskAt(posix.join(parent, posix.basename(path)))
    if (found === undefined) return 'system'
    return this.#failed.has(found) ? 'failed' : 'disk'
  }

  /** `release` returns one action for each mount that must not stay as it is after the files are written. */
  release(): (() => Promise<void>)[] {
    const stays = ({ unit }: MountPoint) => unit?.isStarted === true
    return this.#mounted.toReversed().flatMap(point => {
      if (!stays(point)) {
        const hasInner = this.#mounted.some(
          one => stays(one) && isWithin(realPlace(one.path), realPlace(point.path)),
        )
        // The inner units mount their disks again.
        const words = hasInner ? ['--recursive'] : []
        return [() => unmount(point.path, this.#target, words)]
      }
      return point.options.includes('ro') ? [() => mount(['-o', 'remount,ro'], point.path, this.#target)] : []
    })
  }

  async #noteMissing(point: MountPoint): Promise<void> {
    const name = point.unit?.step.name
    if (name === undefined) return
    const isIn = async (folder: string) =>
      (await lstatIfThere(locate(this.#target, `/etc/systemd/system/${folder}/${name}`))) !== undefined
    if (await isIn('docker.service.requires')) {
      if (isNeededByDocker(point)) this.missed.push(point)
      return
    }
    // An earlier release enabled a mount whether or not it worked. An update must not stop that machine's containers.
    for (const folder of ENABLED) if (await isIn(folder)) return
    this.unready.add(name)
    if (isNeededByDocker(point)) this.missed.push(point)
  }

  async #prepare(disk: Disk): Promise<boolean> {
    const { step, points } = disk
    const target = this.#target
    const problem = this.#problems.get(step)
    if (problem !== undefined) throw new UserError(`${problem}; ${step.device} is left as it is`)
    const node = await this.#nodeOf(step)
    if (performance.now() - this.#began > DISKS_MS_MAX)
      throw new UserError(`${step.device} is skipped until the next boot: the other disks took too long`)
    for (const { path } of points) {
      const outer = this.#diskAt(posix.dirname(path))
      if (outer !== undefined && this.#failed.has(outer))
        throw new UserError(`${path} is on ${outer.step.device}, which is not mounted`)
      await makeMountPoint(path, target)
    }
    let changed = await applyFilesystem(step, target, this.steps, () => this.#free(disk, node))
    for (const point of points) changed = (await this.#mount(step, node, point)) || changed
    return changed
  }

  async #nodeOf(step: FilesystemStep): Promise<string> {
    const refusal = await this.#whyNot(step)
    if (refusal !== undefined) throw refusal
    const { devices } = this.#target
    if (devices === undefined) return step.device
    this.#nodes ??= this.#awaited().then(devices)
    const nodes = await this.#nodes
    const node = nodes.get(step.device)
    if (node === undefined)
      throw new UserError(`${step.device} did not appear within ${DEVICE_SECONDS} seconds`)
    const first = this.steps.find(one => nodes.get(one.device) === node)!
    if (first !== step) throw new UserError(`${step.device} and ${first.device} are the same device`)
    return node
  }

  async #awaited(): Promise<string[]> {
    const names: string[] = []
    for (const step of this.steps)
      if (!this.#problems.has(step) && (await this.#whyNot(step)) === undefined) names.push(step.device)
    return names
  }

  /** `#free` undoes what the units of an earlier configuration did with a device that is to be wiped. */
  async #free({ step, points }: Disk, node: string): Promise<void> {
    if (step.format === 'swap') await this.#target.run('swapoff', [node])
    for (const { path } of points)
      if ((await mountedOn(path, this.#target))?.source === node) await unmount(path, this.#target)
  }

  async #mount({ device, format }: FilesystemStep, node: string, point: MountPoint): Promise<boolean> {
    const target = this.#target
    const { path, unit } = point
    const there = await mountedOn(path, target)
    if (there?.source === node) return false
    // The entry names another disk now, and the old unit has mounted the old one.
    if (unit?.isStarted && there?.root === '/' && there.source.startsWith('/dev/'))
      await unmount(path, target)
    const options = point.options.filter(option => option !== 'ro' && option !== 'nofail')
    await mount(['-t', format, ...(options.length > 0 ? ['-o', options.join(',')] : []), node], path, target)
    this.#mounted.push(point)
    target.log(`mounted ${device} on ${path}`)
    // The mount hides the keys that were handed to this boot as a credential.
    if (unit?.isStarted && isWithin(path, '/home'))
      await target.run('env', [
        'CREDENTIALS_DIRECTORY=/run/credentials/@system',
        'systemd-tmpfiles',
        '--create',
        `--prefix=${locate(target, path)}`,
      ])
    return true
  }

  #diskAt(path: string): Disk | undefined {
    for (let above = realPlace(path); above !== '/'; above = posix.dirname(above)) {
      const found = this.#places.get(above)
      if (found !== undefined) return found.disk
    }
    return undefined
  }
}

/** `isNeededByDocker` tells whether containers must not run without a mount. `nofail` says that they may. */
export function isNeededByDocker({ unit, options }: MountPoint): boolean {
  return unit?.isStarted === true && !options.includes('nofail')
}
