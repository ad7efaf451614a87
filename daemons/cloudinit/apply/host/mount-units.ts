import { unlink } from 'node:fs/promises'
import { type MountPoint, type MountUnit, mountUnitsOf, settingsOf } from '../../plan/mounts.ts'
import { escapePath, VAR_FOLDERS } from '../../plan/places.ts'
import type { Plan, UnitStep } from '../../plan/plan.ts'
import { type Disks, isNeededByDocker } from './disks.ts'
import { applyLink, lstatIfThere } from './files.ts'
import { locate, type Target } from './machine.ts'
import { mountedOn, unmount } from './mounting.ts'

const DROP_IN = '50-orlop-mount.conf'
const DOCKER = 'docker.service'
const NETWORK_STAGE = 'coreos-cloudinit-network.service'
const UNITS = '/etc/systemd/system'
const REMOTE = /^[^/]*:|^\/\//
const DEPENDENCIES = ['After', 'Requires', 'Wants', 'BindsTo', 'RequiresMountsFor']

/** `MountUnits` ties the mount units of a plan to Docker and to the screen, by drop-ins and links beside them. */
export class MountUnits {
  readonly #plan: Plan
  readonly #disks: Disks
  readonly #target: Target
  readonly #units: MountUnit[]

  constructor(plan: Plan, disks: Disks, target: Target) {
    this.#plan = plan
    this.#disks = disks
    this.#target = target
    this.#units = mountUnitsOf(plan)
  }

  /**
   * `dropIns` returns the drop-ins that go with the mounts.
   *
   * @param isNetworkStage says whether the plan is applied only when the network is up
   */
  dropIns(isNetworkStage: boolean): UnitStep[] {
    if (this.#units.length === 0) return []
    const late = afterDocker(this.#plan)
    const steps = this.#units.map(({ step }) => {
      const order = late.has(step.name) ? [] : [`Before=${DOCKER}`]
      const lines = [...order, 'OnFailure=orlop-mount-failed@%N.service']
      if (this.#disks.unready.has(step.name))
        lines.push(
          '# Until the configuration has accepted the disk, no other unit may have it mounted.',
          'AssertPathExists=!/',
        )
      return dropIn(step.name, step.runtime, DROP_IN, lines)
    })
    // A mount that is not enabled waits for the network stage at every boot, and so must the containers.
    if (
      isNetworkStage &&
      this.#units.some(({ step, isStarted }) => isStarted && (step.runtime || !step.enable))
    )
      steps.push(dropIn(NETWORK_STAGE, false, DROP_IN, [`Before=${DOCKER}`]))
    // Until the next boot, nothing that would write beneath a missing disk starts, unless it is mounted by hand.
    for (const point of this.#disks.missed) {
      const name = `50-orlop-${escapePath(point.path)}.conf`
      const lines = [`AssertPathIsMountPoint=${point.path.replaceAll('%', '%%')}`]
      const services = this.#usersOf(point).filter(unit => unit.endsWith('.service'))
      for (const unit of new Set([DOCKER, ...services])) steps.push(dropIn(unit, true, name, lines))
    }
    return steps
  }

  /** `tie` makes Docker require the mounts of the plan's file systems at later boots, and frees their mount points. */
  async tie(): Promise<boolean> {
    const target = this.#target
    const link = (name: string) => `${UNITS}/${DOCKER}.requires/${name}`
    const needed = new Set(
      this.#disks.ready().flatMap(point => (isNeededByDocker(point) ? [point.unit!.step] : [])),
    )
    let changed = false
    for (const step of this.#plan.steps) {
      if (step.kind !== 'unit' || !/^[^/]+\.mount$/.test(step.name)) continue
      const { name, origin } = step
      if (needed.has(step)) {
        const to = { path: link(name), target: `${UNITS}/${name}`, hard: false, overwrite: true }
        changed = (await applyLink({ kind: 'link', ...to, origin }, undefined, target)) || changed
      } else if (isGivenUp(step)) {
        const place = locate(target, link(name))
        if ((await lstatIfThere(place)) === undefined) continue
        await unlink(place)
        changed = true
      }
    }
    // systemd would take the image's bind mount on /srv and its kin for the unit's own.
    for (const { where, isStarted } of this.#units)
      if (
        isStarted &&
        VAR_FOLDERS.includes(where) &&
        (await mountedOn(where, target))?.root === `/var${where}`
      )
        await unmount(where, target)
    return changed
  }

  /** `early` selects the units that later boots mount before any service, and that cannot wait for this program. */
  early(enabled: readonly string[]): string[] {
    const names = new Set(enabled)
    // A service that comes first, such as one that formats the disk, starts only after this program.
    for (const step of this.#units.length === 0 ? [] : this.#plan.steps)
      if (step.kind === 'unit') for (const name of wordsOf(step, ['Before'])) names.delete(name)
    const isLocal = ({ step, what, options }: MountUnit) =>
      names.has(step.name) && !waitsForService(step) && !REMOTE.test(what) && !options.includes('_netdev')
    return this.#units.filter(isLocal).map(({ step }) => step.name)
  }

  /** `held` returns the enabled units that an earlier attempt could not start, because a disk was not ready. */
  held(enabled: readonly string[]): string[] {
    const fresh = this.#disks.ready().filter(({ unit }) => enabled.includes(unit?.step.name ?? ''))
    const users = new Set(fresh.flatMap(point => this.#usersOf(point)))
    return this.#plan.steps.flatMap(step =>
      step.kind === 'unit' && step.enable && !step.mask && users.has(step.name) && !step.name.includes('@.')
        ? [step.name]
        : [],
    )
  }

  /** `#usersOf` returns the units of the plan whose text names a mount point or its unit. */
  #usersOf({ path, unit }: MountPoint): string[] {
    const names = (text: string) =>
      text
        .split(path)
        .slice(1)
        .some(rest => !/^[\w.-]/.test(rest)) ||
      (unit !== undefined && text.includes(unit.step.name))
    return this.#plan.steps.flatMap(step =>
      step.kind === 'unit' &&
      step !== unit?.step &&
      [step, ...step.dropIns].some(({ content }) => names(content ?? ''))
        ? [step.name]
        : [],
    )
  }
}

/** `afterDocker` returns the units that a plan orders after Docker, for which the opposite order would be a cycle. */
function afterDocker({ steps }: Plan): Set<string> {
  const orders = steps.flatMap(step =>
    step.kind === 'unit'
      ? [
          ...wordsOf(step, ['After']).map(first => ({ first, next: step.name })),
          ...wordsOf(step, ['Before']).map(next => ({ first: step.name, next })),
        ]
      : [],
  )
  const byFirst = Map.groupBy(orders, ({ first }) => first)
  const late = new Set([DOCKER, 'multi-user.target'])
  for (const unit of late) for (const { next } of byFirst.get(unit) ?? []) late.add(next)
  return late
}

/** `isGivenUp` tells whether a step says that containers may run without its mount. */
function isGivenUp(step: UnitStep): boolean {
  const options = settingsOf(step, 'Options').at(-1)?.split(',') ?? []
  return step.mask === true || step.enable === false || options.includes('nofail')
}

function waitsForService(step: UnitStep): boolean {
  return wordsOf(step, DEPENDENCIES).some(word => !/^systemd-fsck@|\.device$/.test(word))
}

function wordsOf(step: UnitStep, keys: readonly string[]): string[] {
  return keys.flatMap(key => settingsOf(step, key)).flatMap(value => value.match(/\S+/g) ?? [])
}

function dropIn(unit: string, runtime: boolean, name: string, lines: readonly string[]): UnitStep {
  const content = `# Written by coreos-cloudinit.\n[Unit]\n${lines.join('\n')}\n`
  return {
    kind: 'unit',
    name: unit,
    runtime,
    dropIns: [{ name, content }],
    origin: { path: unit, line: 0, column: 0 },
  }
}
