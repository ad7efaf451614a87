import { linesOf } from '#lib/text/pieces.ts'
import { shown } from '../source/shown.ts'
import { nearest } from './nearest.ts'

/** `UnitProblem` describes a mistake in a unit file. Line and column count from 1. */
export interface UnitProblem {
  line: number
  column: number
  message: string
  /** A warning if systemd accepts the line, but probably not as it was meant. */
  severity: 'error' | 'warning'
}

const COMMON = ['Unit', 'Install']
/** Unit types that require a section of their own. */
const OWN_SECTION: Readonly<Record<string, string>> = {
  automount: 'Automount',
  mount: 'Mount',
  path: 'Path',
  service: 'Service',
  socket: 'Socket',
  swap: 'Swap',
  timer: 'Timer',
}
/** Unit types for which the common sections are enough. */
const OTHER_SECTION: Readonly<Record<string, string>> = { scope: 'Scope', slice: 'Slice', target: 'Target' }
const ALL_SECTIONS = { ...OWN_SECTION, ...OTHER_SECTION }

const PROBLEMS_MAX = 10
const NO_BREAK = 'systemd does not treat a no-break space as a space: use a plain one'
const INCLUDE = /^\.include[ \t]+(?:\S*\/)?([^\s/]+)$/
/** Matches the `.include` line by which a unit included the one that it overrode. */
const INCLUDE_LINE = /^[ \t]*\.include[ \t]+(?:\S*\/)?([^\s/]+)[ \t]*\n?/m

/**
 * Checks a unit file (systemd.syntax(7)): sections, assignments, comments, continued lines.
 *
 * @param unit its name, when its sections are to be checked too
 * @param whole false for a drop-in, which needs no section of its own
 */
export function checkUnitFile(text: string, unit?: string, whole = true): UnitProblem[] {
  const problems: UnitProblem[] = []
  const sections = new Set<string>()
  const type = unit === undefined ? '' : unit.slice(unit.lastIndexOf('.') + 1)
  let continued = false
  let number = 0
  let more = 0
  const add = (problem: UnitProblem) => {
    if (problems.length <= PROBLEMS_MAX) problems.push(problem)
    if (problems.length <= PROBLEMS_MAX) return
    // The last one stands for all the rest, with the worst severity among them.
    const last = problems[PROBLEMS_MAX]!
    if (++more > 1) last.message = `and ${more} more problems in this unit`
    if (problem.severity === 'error') last.severity = 'error'
  }
  for (const source of linesOf(text)) {
    number++
    const line = source.trim()
    // Comments between continued lines do not end them.
    if (line === '' ? !continued : /^[#;]/.test(line)) continue
    const wasContinued = continued
    continued = endsContinued(line)
    const column = source.length - source.trimStart().length + 1
    const odd = /[\u00a0\u200b]/.exec(source)
    if (odd !== null) add({ line: number, column: odd.index + 1, message: NO_BREAK, severity: 'warning' })
    if (wasContinued) continue
    const problem = INCLUDE.test(line) ? oldInclude(line, unit) : problemOf(line, sections, type)
    if (problem !== undefined) add({ line: number, column, message: problem, severity: 'error' })
  }
  const own = Object.hasOwn(OWN_SECTION, type) ? OWN_SECTION[type] : undefined
  if (whole && problems.length === 0 && own !== undefined && !sections.has(own))
    problems.push({
      line: 1,
      column: 1,
      message: `${shown(unit ?? '')} has no [${own}] section`,
      severity: 'error',
    })
  return problems
}

/** `hasInstall` tells whether a unit file says how it is enabled. */
export function hasInstall(text: string): boolean {
  return /^[ \t]*\[Install\][ \t\r]*$/m.test(text)
}

/**
 * The text without its `.include` of the unit of the same name, which makes a drop-in of it; undefined when it has
 * none. systemd had this before there were drop-ins, and ignores it today: the unit would lack all that it included.
 */
export function withoutInclude(text: string, unit: string): string | undefined {
  const [line, name] = INCLUDE_LINE.exec(text) ?? []
  return name === unit ? text.replace(line!, () => '') : undefined
}

function oldInclude(line: string, unit: string | undefined): string {
  const name = INCLUDE.exec(line)![1]!
  const instead =
    name === unit
      ? 'the other lines are used as a drop-in; write them as one (drop_ins)'
      : `write the lines of ${shown(name)} here`
  return `systemd no longer supports .include: ${instead}`
}

function problemOf(line: string, sections: Set<string>, type: string): string | undefined {
  if (line.startsWith('[')) {
    const section = /^\[([^[\]]+)\]$/.exec(line)?.[1]
    // Only the type's own section is looked up later.
    sections.add(section !== undefined && section === OWN_SECTION[type] ? section : '')
    return section === undefined ? `invalid section header '${shown(line)}'` : unknownSection(section, type)
  }
  if (!/^[^=\s][^=]*=/.test(line)) return `'${shown(line)}' is neither a section nor NAME=VALUE`
  return sections.size === 0 ? `'${shown(line)}' is outside any section` : undefined
}

/** `unknownSection` reports a section that systemd would ignore. It skips networkd's, which are many and growing. */
function unknownSection(section: string, type: string): string | undefined {
  if (!Object.hasOwn(ALL_SECTIONS, type) || section.startsWith('X-')) return undefined
  const known = [...COMMON, ALL_SECTIONS[type]!]
  if (known.includes(section)) return undefined
  const found = nearest(section, known)
  return `[${shown(section)}] is not a section of a ${type}${found === undefined ? '' : `: did you mean [${found}]?`}`
}

/** `endsContinued` checks for a final backslash. A doubled one is a literal backslash. */
function endsContinued(line: string): boolean {
  return (/(?<!\\)\\+$/.exec(line)?.[0].length ?? 0) % 2 === 1
}
