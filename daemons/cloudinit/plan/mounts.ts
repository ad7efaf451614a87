import { posix } from 'node:path'
import { shown } from '../source/shown.ts'
import { escapePath, plainPath, realPlace, whyNoMountPoint } from './places.ts'
import type { FilesystemStep, Plan, UnitStep } from './plan.ts'
import { type Finding, findingOf } from './report.ts'

export interface MountUnit {
  step: UnitStep
  what: string
  where: string
  options: string[]
  /** Whether the plan enables or starts the unit. */
  isStarted: boolean
}

/** `MountPoint` is a place where a file system is mounted while files are written. */
export interface MountPoint {
  path: string
  options: string[]
  /** The unit that mounts it at later boots. Without one it is unmounted after the files are written. */
  unit?: MountUnit
}

export interface Disk {
  step: FilesystemStep
  points: MountPoint[]
}

/** `settingsOf` returns the values of a key in a unit's text and drop-ins, in order. */
export function settingsOf({ content = '', dropIns }: UnitStep, key: string): string[] {
  const lines = [content, ...dropIns.map(one => one.content)].join('\n').split('\n')
  return lines.flatMap(line => {
    const at = line.indexOf('=')
    return at > 0 && line.slice(0, at).trim() === key ? [line.slice(at + 1).trim()] : []
  })
}

/** `mountUnitsOf` returns the mount units that a plan writes. */
export function mountUnitsOf({ steps }: Plan): MountUnit[] {
  const told = new Set(
    steps.flatMap(step => (step.kind === 'command' && step.verb !== 'stop' ? [step.unit] : [])),
  )
  return steps.flatMap((step): MountUnit[] => {
    if (step.kind !== 'unit' || !step.name.endsWith('.mount') || step.content === undefined) return []
    const last = (key: string) => settingsOf(step, key).at(-1)?.replaceAll('%%', '%') ?? ''
    const where = plainPath(last('Where') || pathOfUnit(step.name))
    const options = last('Options')
      .split(',')
      .filter(option => option !== '')
    const isStarted = step.mask !== true && (step.enable === true || told.has(step.name))
    return [{ step, what: last('What'), where, options, isStarted }]
  })
}

/**
 * `disksOf` returns the file systems of a plan, outer mount points first. A file system is mounted on its `path`, and
 * wherever a unit of the plan mounts its device: Ignition 2 has no other way to say it.
 */
export function disksOf(plan: Plan): Disk[] {
  const filesystems = plan.steps.filter(step => step.kind === 'filesystem')
  if (filesystems.length === 0) return []
  const units = mountUnitsOf(plan)
  const byPlace = new Map(units.map(unit => [realPlace(unit.where), unit]))
  const byDevice = Map.groupBy(units, ({ what }) => what)
  const disks = filesystems.map((step): Disk => {
    const own = new Set(namesOf(step).flatMap(name => byDevice.get(name) ?? []))
    const atPath = step.path === undefined ? undefined : byPlace.get(realPlace(step.path))
    if (atPath !== undefined) own.add(atPath)
    const points = [...own].map((unit): MountPoint => ({ path: unit.where, options: unit.options, unit }))
    if (step.path !== undefined && atPath === undefined)
      points.push({ path: step.path, options: step.mountOptions ?? [] })
    return { step, points: step.format === 'swap' || step.format === 'none' ? [] : points }
  })
  const depth = ({ points }: Disk) =>
    points[0] === undefined ? 0 : realPlace(points[0].path).split('/').length
  return disks.sort((a, b) => depth(a) - depth(b))
}

/**
 * `mountProblems` says why mount points of a plan cannot be mounted, by the step that names them. They are not errors of
 * the configuration, which would keep its keys from being installed.
 */
export function mountProblems(plan: Plan): Map<FilesystemStep | UnitStep, string> {
  const problems = new Map<FilesystemStep | UnitStep, string>()
  const [disks, units] = [disksOf(plan), mountUnitsOf(plan)]
  if (disks.length + units.length === 0) return problems
  const links = new Map(
    plan.steps.flatMap(step => (step.kind === 'link' ? [[realPlace(step.path), step]] : [])),
  )
  const why = ({ path, unit }: Omit<MountPoint, 'options'>): string | undefined => {
    if (!path.startsWith('/')) return `nothing can be mounted on ${shown(path)}: it must begin with /`
    for (let above = realPlace(path); above !== '/'; above = posix.dirname(above)) {
      const link = links.get(above)
      if (link !== undefined)
        return `nothing can be mounted on ${shown(path)}: ${shown(link.path)} is a link; use its target`
    }
    const name = `${escapePath(path)}.mount`
    const isMisnamed = unit !== undefined && unit.step.name !== name
    return (
      whyNoMountPoint(path) ?? (isMisnamed ? `the unit for ${shown(path)} must be named ${name}` : undefined)
    )
  }
  const taken = new Map<string, FilesystemStep>()
  const owned = new Set<UnitStep | undefined>()
  for (const { step, points } of disks)
    for (const point of points) {
      const other = taken.get(realPlace(point.path)) ?? step
      taken.set(realPlace(point.path), other)
      owned.add(point.unit?.step)
      const twice = `${shown(point.path)} is the mount point of ${shown(other.device)} already`
      const problem = why(point) ?? (other === step ? undefined : twice)
      if (problem !== undefined) problems.set(step, problem)
    }
  for (const unit of units) {
    // systemd resolves specifiers, and only the machine knows the result.
    const isPlain = !owned.has(unit.step) && !unit.where.includes('%')
    const problem = isPlain ? why({ path: unit.where, unit }) : undefined
    if (problem !== undefined) problems.set(unit.step, problem)
  }
  return problems
}

/**
 * `checkMounts` returns the problems of mount points as findings.
 *
 * @param isApplied leaves out file systems, whose step reports the problem when it fails
 */
export function checkMounts(plan: Plan, isApplied: boolean): Finding[] {
  return [...mountProblems(plan)]
    .filter(([step]) => !isApplied || step.kind === 'unit')
    .map(([step, message]) => findingOf('warning', message, step.origin))
}

/** `namesOf` returns the names by which a unit can refer to a file system. */
function namesOf({ device, label, uuid }: FilesystemStep): string[] {
  const byLabel = label === undefined ? [] : [`LABEL=${label}`, `/dev/disk/by-label/${label}`]
  const byUuid = uuid === undefined ? [] : [`UUID=${uuid}`, `/dev/disk/by-uuid/${uuid}`]
  return [device, ...byLabel, ...byUuid]
}

function pathOfUnit(name: string): string {
  const escaped = `/${name.replace(/\.mount$/, '').replaceAll('-', '/')}`
  const bytes = escaped.replaceAll(/\\x([0-9a-f]{2})/g, (_, hex) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  )
  return Buffer.from(bytes, 'latin1').toString('utf8')
}
