import { describeFailure, UserError } from '#lib/errors.ts'
import { devicesBelow, isVolume } from '../../../plan/devices.ts'
import { mountProblems } from '../../../plan/mounts.ts'
import type { FilesystemStep, Plan, Step, VolumeStep } from '../../../plan/plan.ts'
import { MIB } from '../../storage/table.ts'
import { DISKS_MS_MAX } from '../disks.ts'
import { lstatIfThere } from '../files.ts'
import { describeVerdict, foretellWipe, judgeFilesystem } from '../filesystems.ts'
import { locate, type Target } from '../machine.ts'
import { needDataDevice } from '../system-disk.ts'
import { type Decision, Devices, Missing } from './devices.ts'
import { examineLuks } from './luks.ts'
import { Marks } from './marks.ts'
import { examinePartitions } from './partitions.ts'
import { examineRaid } from './raid.ts'
import { needTool } from './tools.ts'

/** A step is `blocked` if its device is missing after another step has failed, which may be the cause. */
type Checked =
  | { kind: 'accepted'; effect: string; writes: boolean }
  | { kind: 'refused'; error: unknown }
  | { kind: 'blocked'; error: unknown }

type Outcome = 'changed' | 'unchanged' | 'skipped'

const ORDER: readonly Step['kind'][] = ['partitions', 'raid', 'luks', 'filesystem']
/** The formats that only the full image can make, with their smallest size. */
const MIB_MIN: Partial<Record<FilesystemStep['format'], number>> = { xfs: 300, btrfs: 16 }

/**
 * `Volumes` makes the partitions, arrays and encrypted volumes of a plan. It goes through them twice. The check includes
 * the file systems, and writes nothing. If it refuses a step, no disk is changed, and what exists is still opened.
 */
export class Volumes {
  /** The steps in the order in which they must be applied. */
  readonly steps: VolumeStep[]
  readonly #plan: Plan
  readonly #target: Target
  readonly #filesystems: FilesystemStep[]
  readonly #devices: Devices
  readonly #began = performance.now()
  #marks: Marks | undefined
  #checked: Promise<Map<Step, Checked>> | undefined
  #failed: Step | undefined

  constructor(plan: Plan, target: Target) {
    this.#plan = plan
    this.#target = target
    this.steps = plan.steps.filter(isVolume).sort((a, b) => ORDER.indexOf(a.kind) - ORDER.indexOf(b.kind))
    this.#filesystems = plan.steps.filter(step => step.kind === 'filesystem')
    this.#devices = new Devices(target, { isCheck: false, isPatient: true })
  }

  /** `foretell` says for a dry run what each step would do on this machine, or could do on another. */
  async foretell(): Promise<Map<Step, string>> {
    const target = this.#target
    const canSee = target.chown && (await lstatIfThere(locate(target, '/run/orlop'))) !== undefined
    const checked = canSee ? await this.#check(true) : new Map<Step, Checked>()
    const effects = new Map<Step, string>()
    for (const step of [...this.steps, ...this.#filesystems]) {
      const result = checked.get(step)
      if (result !== undefined)
        effects.set(
          step,
          result.kind === 'accepted'
            ? result.effect
            : `fails: ${describeFailure(result.error) ?? result.error}`,
        )
      else if (step.kind === 'filesystem' && step.wipe)
        effects.set(step, await foretellWipe(step, target, this.#filesystems))
      else if (step.kind !== 'raid' && step.wipe)
        effects.set(
          step,
          `DESTROYS all data on ${step.device}, unless it was already wiped once on the machine`,
        )
      else if (step.kind === 'partitions' && step.partitions.some(one => one.wipe))
        effects.set(step, 'DESTROYS the partitions with wipePartitionEntry that do not match, once')
    }
    return effects
  }

  /** `apply` returns whether a disk changed, or undefined if the step is left out because another has failed. */
  async apply(step: VolumeStep): Promise<boolean | undefined> {
    const outcome = await this.#apply(step)
    return outcome === 'skipped' ? undefined : outcome === 'changed'
  }

  async #apply(step: VolumeStep): Promise<Outcome> {
    const checked = (await this.#results()).get(step)!
    // The user is told of the cause, and not of each step that depends on it.
    if (checked.kind === 'blocked') return 'skipped'
    if (checked.kind === 'refused') throw checked.error
    // After a failure no disk is changed, since the rest of the plan may be wrong too. What exists is still opened.
    if (this.#failed !== undefined && checked.writes) return 'skipped'
    try {
      // Slow disks must leave time for the rest of the configuration.
      if (checked.writes && performance.now() - this.#began > DISKS_MS_MAX)
        throw new UserError('skipped until the next boot: the other disks took too long')
      // A device that a failed step should have made is not worth waiting for.
      this.#devices.isPatient = this.#failed === undefined
      // The check could only predict the devices of earlier steps. Now they exist, so the step is decided again.
      const { open, write, record } = await this.#examine(step, this.#devices)
      await open?.()
      if (write !== undefined) {
        if (this.#failed !== undefined) return 'skipped'
        // A wipe that cannot be recorded would act again at the next boot, so a full STATE must fail here.
        await this.#marks!.save()
        await write()
      }
      // A wipe that kept the table must still count when the array on it is made.
      if (this.#failed === undefined || step.kind !== 'partitions') await record?.()
      return write === undefined ? 'unchanged' : 'changed'
    } catch (error) {
      // The step is blocked by a failure that the check did not foresee.
      if (error instanceof Missing && this.#failed !== undefined) return 'skipped'
      this.#failed ??= step
      throw error
    }
  }

  /** `whyNot` returns the error of a file system that must not be made or waited for; else undefined. */
  async whyNot(step: FilesystemStep): Promise<unknown> {
    const checked = (await this.#results()).get(step)
    if (checked === undefined || this.#failed === undefined) return undefined
    if (checked.kind === 'refused') return checked.error
    if (checked.kind === 'accepted' && !checked.writes) return undefined
    return new UserError(`${step.device} is left out, because ${this.#failed.origin.path} has failed`)
  }

  #results(): Promise<Map<Step, Checked>> {
    this.#checked ??= this.#check(false)
    return this.#checked
  }

  async #check(isDry: boolean): Promise<Map<Step, Checked>> {
    const results = new Map<Step, Checked>()
    // Plain file systems on plain devices do not depend on one another.
    if (this.steps.length === 0 && !this.#filesystems.some(({ format }) => format in MIB_MIN)) return results
    this.#marks = await Marks.open(this.#target)
    const devices = new Devices(this.#target, { isCheck: true, isPatient: !isDry })
    await devices.settle()
    const problems = mountProblems(this.#plan)
    for (const step of [...this.steps, ...this.#filesystems]) {
      try {
        if (step.kind === 'filesystem') {
          if (problems.has(step)) throw new UserError(problems.get(step)!)
          results.set(step, await this.#checkFilesystem(step, devices))
          continue
        }
        const { effect, open, write } = await this.#examine(step, devices)
        // Opening shows the later steps what is inside.
        if (!isDry) await open?.()
        results.set(step, { kind: 'accepted', effect, writes: write !== undefined })
      } catch (error) {
        const isBlocked = error instanceof Missing && this.#failed !== undefined && step.kind !== 'partitions'
        results.set(step, { kind: isBlocked ? 'blocked' : 'refused', error })
        this.#failed ??= step
        devices.isPatient = false
      }
    }
    return results
  }

  #examine(step: VolumeStep, devices: Devices): Promise<Decision> {
    if (step.kind === 'raid') return examineRaid(step, devices)
    if (step.kind === 'luks') return examineLuks(step, devices, this.#marks!)
    const unwiped = this.steps.filter(one => one.kind === 'raid' || !one.wipe)
    const reused = this.#filesystems.flatMap(({ device, wipe }) =>
      wipe ? [] : devicesBelow(device, unwiped),
    )
    return examinePartitions(step, devices, this.#marks!, reused)
  }

  async #checkFilesystem(step: FilesystemStep, devices: Devices): Promise<Checked> {
    const target = this.#target
    const device = await devices.find(step.device)
    devices.claim(step.device, device, step.origin)
    const { held, bytes = Number.POSITIVE_INFINITY } = device
    if (held === undefined) {
      const effect = step.wipe ? await foretellWipe(step, target, this.#filesystems) : 'kept, if it is there'
      return { kind: 'accepted', effect, writes: true }
    }
    const verdict = await judgeFilesystem(step, held, target, this.#filesystems)
    if (verdict.action === 'refuse') throw new UserError(verdict.why)
    const effect = describeVerdict(verdict, held)
    if (verdict.action === 'keep') return { kind: 'accepted', effect, writes: device.block === undefined }
    await needDataDevice(step.device, device.node, target)
    const mibMin = MIB_MIN[step.format]
    if (mibMin !== undefined) await needTool(`mkfs.${step.format}`, target)
    if (bytes < (mibMin ?? 0) * MIB)
      throw new UserError(
        `${step.device} has ${Math.floor(bytes / MIB)} MiB, and ${step.format} needs ${mibMin}`,
      )
    return { kind: 'accepted', effect, writes: true }
  }
}
