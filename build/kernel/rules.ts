import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { isObject } from '#lib/object.ts'
import { parseForArch } from '../for-arch.ts'
import { checkPatterns, compileGlob, expandBraces, isGlob } from '../rootfs/glob.ts'
import { placed, type Tolerate, type Topic } from '../tolerance.ts'
import type { FirmwareWaiver } from './firmware.ts'
import { closeOverDependencies, type ModuleIndex, moduleName } from './index.ts'
import { nearest } from './nearest.ts'

export interface ModuleRule {
  /** Never empty. */
  why: string
  /**
   * Names (`e1000e`, `xt_*`) or, with a slash, paths under `kernel/` without suffix (`drivers/ata/*`, `net/**`).
   * `*` stays within a name, `**` crosses folders.
   */
  modules: string[]
  /** Patterns of the same form that this rule leaves out again, unless something else needs them. */
  except: string[]
  /** Its modules are skipped silently when a variant drops by name one that they need. */
  optional?: boolean
  /** Where the rule is defined, if not in the kernel's configuration. */
  place?: string
}

export interface ModuleDrop {
  names: string[]
  place: string
}

export interface ModuleRules {
  image: ModuleRule[]
  /** Modules for the initrd, to find and mount the root. */
  initrd: ModuleRule[]
  /** Modules to drop from both. A module that matches a pattern stays if another one needs it. */
  drop?: ModuleDrop[]
  /** Modules without which most machines do not start, or run no containers. A kernel that lacks one is never tolerated. */
  essential?: string[]
  /** Firmware files that the modules name and no package has. */
  waivedFirmware?: FirmwareWaiver[]
}

export interface ModuleTolerance {
  tolerate?: Tolerate | undefined
  essential?: readonly string[] | undefined
}

/** Reads `kernel-config/modules.json`; `file` is named in errors. */
export function parseModuleRules(text: string, file: string, arch?: Arch): ModuleRules {
  const data = parseForArch(text, file, arch)
  const object = asObject(data, file)
  rejectUnknown(object, ['image', 'initrd', 'essential', 'waivedFirmware'], file)
  const rules = {
    image: parseList(object.image, `${file}: image`),
    initrd: parseList(object.initrd, `${file}: initrd`),
    ...(object.essential !== undefined && { essential: asPatterns(object.essential, `${file}: essential`) }),
  }
  if (object.waivedFirmware === undefined) return rules
  return { ...rules, waivedFirmware: parseWaivers(object.waivedFirmware, `${file}: waivedFirmware`) }
}

function parseWaivers(value: unknown, where: string): FirmwareWaiver[] {
  if (!Array.isArray(value)) throw new UserError(`${where} must be a list of waivers`)
  return value.map((item, index) => {
    const place = `${where}[${index}]`
    const waiver = asObject(item, place)
    rejectUnknown(waiver, ['why', 'names'], place)
    asReason(waiver.why, place)
    return {
      names: asPatterns(waiver.names, `${place}.names`, 'firmware files').flatMap(expandBraces),
      place,
    }
  })
}

function asReason(why: unknown, place: string): string {
  if (typeof why !== 'string' || why.trim() === '') throw new UserError(`${place}.why must be a sentence`)
  return why
}

function parseList(value: unknown, where: string): ModuleRule[] {
  if (!Array.isArray(value)) throw new UserError(`${where} must be a list of rules`)
  return value.map((item, index) => {
    const place = `${where}[${index}]`
    const rule = asObject(item, place)
    rejectUnknown(rule, ['why', 'modules', 'except', 'optional'], place)
    if (typeof (rule.optional ?? false) !== 'boolean')
      throw new UserError(`${place}.optional must be true or false`)
    return {
      why: asReason(rule.why, place),
      modules: asPatterns(rule.modules, `${place}.modules`),
      except: asPatterns(rule.except === undefined ? [] : rule.except, `${place}.except`),
      ...(rule.optional ? { optional: true } : {}),
    }
  })
}

function asObject(value: unknown, where: string): Record<string, unknown> {
  if (!isObject(value)) throw new UserError(`${where} must be an object`)
  return value
}

function rejectUnknown(object: Record<string, unknown>, known: string[], where: string): void {
  for (const key of Object.keys(object)) {
    if (!known.includes(key))
      throw new UserError(`${where}: unknown key '${key}'`, `known keys: ${known.join(', ')}`)
  }
}

function asPatterns(value: unknown, where: string, what = 'module names or paths'): string[] {
  if (!Array.isArray(value) || value.some(item => typeof item !== 'string' || item === '')) {
    throw new UserError(`${where} must be a list of ${what}`)
  }
  checkPatterns(value, where)
  return value as string[]
}

/**
 * The paths of the modules that the rules ask for, with all that those need, sorted.
 * @param where names the rules in errors, such as `kernel-config/modules.json: image`
 * @throws UserError for a module that is unknown, or dropped by its name and needed
 */
export function chooseModules(
  rules: ModuleRule[],
  index: ModuleIndex,
  where: string,
  drop: ModuleDrop[] = [],
  { tolerate, essential = [] }: ModuleTolerance = {},
): string[] {
  const unwanted = (pattern: string, place: string) =>
    resolvePattern(pattern, index, place, tolerate, 'files')
  const dropped = new Set(
    drop.flatMap(({ names, place }) => names.flatMap(pattern => unwanted(pattern, place))),
  )
  const banned = new Set(drop.flatMap(({ names }) => names.filter(name => !isGlob(name)).map(moduleName)))
  const needsBanned = (path: string): boolean =>
    [...closeOverDependencies(index, [path])].some(needed => banned.has(moduleName(needed)))
  const wanted = new Set<string>()
  for (const [position, rule] of rules.entries()) {
    const place = rule.place ?? `${where}[${position}]`
    const excluded = new Set(rule.except.flatMap(pattern => unwanted(pattern, `${place}.except`)))
    for (const pattern of rule.modules) {
      const lenient = essential.includes(pattern) ? undefined : tolerate
      for (const path of resolvePattern(pattern, index, `${place}.modules`, lenient, 'kernel')) {
        if (excluded.has(path) || dropped.has(path) || (rule.optional && needsBanned(path))) continue
        wanted.add(path)
      }
    }
  }
  const chosen = closeOverDependencies(index, wanted)
  for (const { names, place } of drop)
    for (const name of names) checkUnneeded(name, [...chosen], index, place)
  return [...chosen].sort()
}

/** A pattern may match modules that are still needed, but a module dropped by name must be removable. */
function checkUnneeded(name: string, chosen: string[], index: ModuleIndex, place: string): void {
  const path = isGlob(name) ? undefined : index.paths.get(moduleName(name))
  if (path === undefined || !chosen.includes(path)) return
  const needing = chosen.find(other => other !== path && closeOverDependencies(index, [other]).has(path))
  throw new UserError(
    `${place}: the module ${name} is needed by ${moduleName(needing ?? path)}`,
    'drop that too, or keep both',
  )
}

/** A pattern that matches nothing is a mistake or a module that a new kernel renamed: both must be seen. */
function resolvePattern(
  pattern: string,
  index: ModuleIndex,
  where: string,
  tolerate: Tolerate | undefined,
  topic: Topic,
): string[] {
  const byPath = pattern.includes('/')
  const matches = compileGlob(byPath ? pattern : pattern.replaceAll('-', '_'))
  const found: string[] = []
  for (const [name, path] of index.paths) {
    const subject = byPath ? path.replace(/^kernel\//, '').replace(/\.ko(\.\w+)?$/, '') : name
    if (matches.test(subject)) found.push(path)
  }
  if (found.length > 0) return found
  if (!byPath && [...index.builtin].some(name => matches.test(name))) return []
  if (tolerate) {
    tolerate(topic, placed(where, `the kernel has no module ${pattern}`))
    return []
  }
  const guess = nearest(pattern.replaceAll('-', '_'), byPath ? [] : [...index.paths.keys()])
  throw new UserError(
    `${where}: this kernel has no module '${pattern}'`,
    guess === undefined ? 'correct the name or remove it' : `did you mean '${guess}'?`,
  )
}
