import { mkdir, writeFile } from 'node:fs/promises'
import { posix } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { saveConf } from '#lib/update-conf/host/file.ts'
import { UPDATE_CONF } from '#lib/update-conf/keys.ts'
import { describeStep } from '../../plan/describe.ts'
import { isMeshFile } from '../../plan/mesh.ts'
import {
  type CommandStep,
  PHASES,
  type Plan,
  type ScriptStep,
  type SettingsStep,
  type Step,
  type UnitStep,
} from '../../plan/plan.ts'
import { concernsOf } from '../early.ts'
import { editSettings } from '../env-file.ts'
import { unitFolder } from '../unitpaths.ts'
import { applyKernelArguments, checkEncryptedState, growState, reserveRoom } from './boot.ts'
import { Disks } from './disks.ts'
import { Early, type Stage } from './early.ts'
import { applyDirectory, applyFile, applyLink, makeParents } from './files.ts'
import { locate, readText, type Target } from './machine.ts'
import { raiseGuard } from './mesh.ts'
import { MountUnits } from './mount-units.ts'
import { type NodeStep, Once } from './once.ts'
import { People } from './people.ts'
import { witnessRecords } from './records.ts'
import { Volumes } from './storage/volumes.ts'
import { Units } from './units.ts'

export interface Outcome {
  changed: number
  unchanged: number
  failures: string[]
  /** The machine restarts for its kernel arguments, and the rest of the plan is not applied yet. */
  isRestarting?: true
}

export interface ApplyOptions {
  /**
   * `startEnabled` says whether units that are enabled for the first time start in this very boot, as if they had been
   * before it.
   */
  startEnabled: boolean
  workspace: string
  /** The stage of the boot. Absent when the plan is applied by hand. */
  stage?: Stage
  /** The steps of all configurations that are not applied yet, including those that wait for a download. */
  pending?: readonly Step[]
}

/** A script is the user data, with its secrets. */
const SCRIPT_MODE = 0o700
/** Templates cannot be stopped, and this program must finish. */
const NOT_STOPPED = /@\.|^coreos-cloudinit/

/**
 * `applyPlan` applies a plan, phase by phase. It reports a failed step and continues, because a machine that has its
 * keys but lacks a file is better than one that has neither. Only a mesh that cannot be set up keeps the units from starting.
 */
export async function applyPlan(plan: Plan, options: ApplyOptions, target: Target): Promise<Outcome> {
  return await new Application(plan, options, target, await People.open(target)).run()
}

class Application {
  readonly #plan: Plan
  readonly #options: ApplyOptions
  readonly #target: Target
  readonly #people: People
  readonly #units: Units
  readonly #volumes: Volumes
  readonly #disks: Disks
  readonly #mounts: MountUnits
  readonly #once: Once
  readonly #outcome: Outcome = { changed: 0, unchanged: 0, failures: [] }
  readonly #written: string[] = []
  #scripts = 0
  /** Set if the plan asks for a mesh, and its firewall may be missing. */
  #isUnguarded = false

  constructor(plan: Plan, options: ApplyOptions, target: Target, people: People) {
    this.#plan = plan
    this.#options = options
    this.#target = target
    this.#people = people
    this.#units = new Units(target)
    this.#volumes = new Volumes(plan, target)
    this.#disks = new Disks(plan, target, step => this.#volumes.whyNot(step))
    this.#mounts = new MountUnits(plan, this.#disks, target)
    this.#once = new Once(target)
  }

  async run(): Promise<Outcome> {
    await this.#attempt('', () => reserveRoom(this.#options.pending ?? this.#plan.steps, this.#target))
    for (const kinds of PHASES) {
      if (this.#outcome.isRestarting) break
      if (this.#isUnguarded && (kinds[0] === 'unit' || kinds[0] === 'command')) {
        this.#outcome.failures.push('no unit was started, because the ports of the cluster would be open')
        break
      }
      const steps = this.#stepsOf(kinds)
      if (kinds[0] === 'command') await this.#command(steps.filter(step => step.kind === 'command'))
      else for (const step of steps) await this.#apply(this.#adjusted(step))
      if (kinds[0] === 'partitions' && this.#options.stage === 'network') await growState(this.#target)
      if (kinds[0] === 'settings') await this.#afterFiles()
      if (kinds[0] === 'unit') await this.#afterUnits()
    }
    return this.#outcome
  }

  #stepsOf(kinds: readonly Step['kind'][]): Step[] {
    if (kinds[0] === 'partitions') return this.#volumes.steps
    return kinds[0] === 'filesystem'
      ? this.#disks.steps
      : this.#plan.steps.filter(step => kinds.includes(step.kind))
  }

  /** The unit of a failed file system is written, so that RequiresMountsFor= holds, and is not enabled. */
  #adjusted(step: Step): Step {
    if (step.kind !== 'unit' || !step.enable || !this.#disks.hasFailed(step.name)) return step
    const { enable: _, ...rest } = step
    return rest
  }

  async #apply(step: Step): Promise<void> {
    const isDone = await this.#attempt(place(step), async () => {
      const changed = await this.#make(step)
      if (changed === undefined) return
      this.#outcome[changed ? 'changed' : 'unchanged']++
      if (changed) this.#target.log(describeStep(step))
    })
    if (isMeshFile(step) && !isDone) this.#isUnguarded = true
  }

  /** Notes a failure, and returns whether there was none. */
  async #attempt(where: string, act: () => Promise<unknown>): Promise<boolean> {
    try {
      await act()
      return true
    } catch (error) {
      const reason = describeFailure(error)
      // Any other error is a bug, which must not stop the other steps either.
      const text = reason ?? (error instanceof Error ? (error.stack ?? error.message) : String(error))
      this.#outcome.failures.push(`${where}${text}`)
      return false
    }
  }

  async #afterFiles(): Promise<void> {
    await this.#attempt('', () => this.#once.save())
    await witnessRecords(this.#target)
    for (const release of this.#disks.release()) await this.#attempt('', release)
  }

  /** Brings the machine to where a later boot would be before the units start. */
  async #afterUnits(): Promise<void> {
    const { stage } = this.#options
    for (const step of this.#mounts.dropIns(stage === 'network'))
      await this.#attempt(place(step), () => this.#units.apply(step))
    await this.#attempt('', async () => (await this.#mounts.tie()) && this.#units.touch())
    const concerns = concernsOf(this.#written)
    if (concerns.manager || this.#volumes.steps.some(({ kind }) => kind === 'luks')) this.#units.touch()
    if (stage !== undefined) await this.#stopDisabled()
    this.#outcome.failures.push(...(await this.#units.reload()))
    await this.#startMesh()
    // A unit that fails says so itself, by OnFailure=.
    const mounts = this.#options.startEnabled ? this.#mounts.early(this.#units.enabled) : []
    if (mounts.length > 0) await this.#target.run('systemctl', ['start', '--', ...mounts])
    await this.#attempt('', () => new Early(this.#target, stage).run(concerns))
  }

  /** Follows the reload, because meshd reads its seeds from the units of etcd and fleet. */
  async #startMesh(): Promise<void> {
    const file = this.#plan.steps.find(isMeshFile)
    if (file === undefined) return
    const isChanged = this.#written.includes(file.path)
    this.#isUnguarded = !(await this.#attempt('', () =>
      raiseGuard(isChanged, this.#options.stage, this.#target),
    ))
    if (this.#isUnguarded) return
    const verb = isChanged ? 'restart' : 'start'
    const command: CommandStep = { kind: 'command', unit: 'mesh.service', verb, origin: file.origin }
    this.#outcome.failures.push(...(await this.#units.command([command])))
  }

  /**
   * Stops the disabled units, which this boot has started or queued already. That must precede the reload: a masked unit
   * loses its ordering, so its queued start would run at once and fail on the console.
   */
  async #stopDisabled(): Promise<void> {
    // A cloud-config stops units only by command, as `reboot-strategy: off` does with locksmithd.
    const units = this.#units.disabled.filter(unit =>
      this.#options.startEnabled ? !NOT_STOPPED.test(unit) : unit === 'locksmithd.service',
    )
    // The status is ignored, since a unit that is not loaded has nothing to stop.
    if (units.length > 0) await this.#target.run('systemctl', ['--no-block', 'stop', '--', ...units])
  }

  /** Returns whether the step changed anything, or undefined if it was left out because its disk has failed. */
  async #make(step: Step): Promise<boolean | undefined> {
    const target = this.#target
    const people = this.#people
    switch (step.kind) {
      case 'hostname':
        return await setHostname(step.name, target)
      case 'group':
        return await people.applyGroup(step)
      case 'user':
        return await people.applyUser(step)
      case 'keys':
        return await people.applyKeys(step)
      case 'kernel-arguments': {
        const { changed, isRestarting } = await applyKernelArguments(
          step,
          this.#options.stage !== undefined,
          target,
        )
        if (isRestarting) this.#outcome.isRestarting = true
        return changed
      }
      case 'encrypted-state':
        await checkEncryptedState(target)
        return false
      case 'partitions':
      case 'raid':
      case 'luks':
        return await this.#volumes.apply(step)
      case 'filesystem':
        return await this.#disks.apply(step)
      case 'directory':
      case 'file':
      case 'link':
        return await this.#node(step)
      case 'settings':
        return await applySettings(step, target)
      case 'unit':
        return await this.#unit(step)
      case 'script':
        return await runScript(step, this.#options.workspace, target, ++this.#scripts)
      case 'command':
        throw new Error('commands are given together')
    }
  }

  async #node(step: NodeStep): Promise<boolean | undefined> {
    const target = this.#target
    const where = await this.#disks.placeOf(step.path)
    if (where === 'failed') return undefined
    // A cloud-config rewrites its files at every boot, so it keeps no record of them.
    const once = this.#options.startEnabled ? this.#once : undefined
    if (where === 'disk' && (await once?.hasActed(step))) return false
    const owner = this.#people.owner(step)
    let changed: boolean
    if (step.kind === 'directory') changed = await applyDirectory(step, owner, target)
    else if (step.kind === 'link') changed = await applyLink(step, owner, target)
    else changed = await applyFile(step, owner, target, await once?.freshParts(step))
    await once?.note(step, where === 'disk')
    if (changed) this.#written.push(step.path)
    return changed
  }

  async #unit(step: UnitStep): Promise<boolean> {
    const changed = await this.#units.apply(step)
    const path = `${unitFolder(step)}/${step.name}`
    if (changed && step.name.endsWith('.link')) this.#written.push(path)
    // The commands of a cloud-config say what is restarted.
    if (changed && this.#options.startEnabled)
      this.#written.push(...step.dropIns.map(({ name }) => `${path}.d/${name}`))
    return changed
  }

  async #command(steps: readonly CommandStep[]): Promise<void> {
    const { failures } = this.#outcome
    const { startEnabled } = this.#options
    const { enabled } = this.#units
    failures.push(...(await this.#units.command(steps)))
    if (!startEnabled) return
    const wanted = new Set([...enabled, ...concernsOf(this.#written).wanted, ...this.#mounts.held(enabled)])
    for (const unit of [...steps.map(({ unit }) => unit), ...this.#mounts.early(enabled)]) wanted.delete(unit)
    failures.push(...(await this.#units.start([...wanted])))
  }
}

/** `setHostname` sets the static and the current hostname. It writes to the kernel, as hostnamed may not run yet. */
async function setHostname(name: string, target: Target): Promise<boolean> {
  const path = locate(target, '/etc/hostname')
  const current = locate(target, '/proc/sys/kernel/hostname')
  const [file, kernel] = await Promise.all([readText(path), readText(current)])
  if (file?.trim() === name && kernel?.trim() === name) return false
  await makeParents('/etc/hostname', target)
  await replaceFile(path, `${name}\n`, { mode: 0o644 })
  if (kernel !== undefined && kernel.trim() !== name) await writeFile(current, name)
  return true
}

async function applySettings(step: SettingsStep, target: Target): Promise<boolean> {
  const path = locate(target, step.path)
  if (step.path === UPDATE_CONF) {
    await makeParents(step.path, target)
    return await saveConf(path, step.values, step.template && locate(target, step.template))
  }
  const own = await readText(path)
  const before =
    own ?? (step.template === undefined ? undefined : await readText(locate(target, step.template))) ?? ''
  const text = editSettings(before, step.values)
  if (text === own) return false
  await makeParents(step.path, target)
  await replaceFile(path, text, { mode: 0o644 })
  return true
}

/** `runScript` makes systemd run the script in the background, at every boot, as the original did. */
async function runScript(
  step: ScriptStep,
  workspace: string,
  target: Target,
  number: number,
): Promise<boolean> {
  // The OEM and the user data may each have one.
  const name = number === 1 ? 'user-data' : `user-data-${number}`
  const folder = posix.join(workspace, 'scripts')
  await mkdir(locate(target, folder), { recursive: true })
  const path = posix.join(folder, name)
  await replaceFile(locate(target, path), step.content, { mode: SCRIPT_MODE })
  const unit = `coreos-cloudinit-${name}.service`
  const words = ['--no-block', '--collect', `--unit=${unit}`, '--description=Script of the user data']
  const ran = await target.run('systemd-run', [...words, '/bin/bash', path])
  if (ran.status !== 0) throw new UserError(`the script could not be started: ${ran.stderr.trim()}`)
  await replaceFile(locate(target, posix.join(folder, 'unit-name')), unit, { mode: 0o644 })
  return true
}

function place({ origin }: Step): string {
  const at = origin.line === 0 ? '' : `line ${origin.line}: `
  return origin.path === '' ? at : `${at}${origin.path}: `
}
