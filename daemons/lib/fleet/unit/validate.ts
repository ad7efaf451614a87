import type { UnitOption } from '../model.ts'
import { parseUnit, serializeUnit, UnitSyntaxError } from './file.ts'
import { compileGlob } from './glob.ts'
import { FLEET_SECTION, FleetOptions, isTruthy, knownOptions } from './requirements.ts'
import { patternWarnings, valuesProblem } from './values.ts'

const NO_BREAK_SPACE = '\u00a0'
/** Pairs of contradictory options, in the order in which the original checks them. */
const FORBIDDEN: readonly (readonly [string, string])[] = [
  ['MachineID', 'Peers'],
  ['MachineID', 'Conflicts'],
  ['MachineID', 'Global'],
  ['MachineID', 'Replaces'],
  ['Global', 'Peers'],
  ['Global', 'Replaces'],
  ['Conflicts', 'Replaces'],
  ['Global', 'Spread'],
]

/**
 * `optionsProblem` says what keeps options from becoming a unit, in the original's words where it has some; undefined
 * for good ones (docs/protocols/fleet.md, "Names and options"). It replaces no specifiers, so that it judges a template
 * as its instances.
 */
export function optionsProblem(options: readonly UnitOption[]): string | undefined {
  const settled = settle(options)
  if (typeof settled === 'string') return settled
  const fleet = new FleetOptions(settled)
  return peerProblem(fleet) ?? pairProblem(fleet) ?? valuesProblem(settled)
}

/** `optionsWarnings` lists the sections, names and patterns that have no effect, each with a suggestion. */
export function optionsWarnings(options: readonly UnitOption[]): string[] {
  const sections = [...new Set(options.map(({ section }) => section))]
    .filter(name => name !== FLEET_SECTION && name.toLowerCase() === FLEET_SECTION.toLowerCase())
    .map(name => `unknown section [${name}]; did you mean [${FLEET_SECTION}]?`)
  const names = new FleetOptions(options).unknown().map(name => {
    const near = knownOptions().find(known => known.toLowerCase() === name.toLowerCase())
    const hint = near === undefined ? '' : `; did you mean ${near}?`
    return `unrecognized requirement in [X-Fleet] section: ${JSON.stringify(name)}${hint}`
  })
  return [...sections, ...names, ...patternWarnings(options), ...blankWarnings(options)]
}

/** Web pages and word processors put no-break spaces where people see blanks; systemd takes them for letters. */
function blankWarnings(options: readonly UnitOption[]): string[] {
  return options
    .filter(({ value }) => value.includes(NO_BREAK_SPACE))
    .map(({ name }) => `${name} has a no-break space, which does not separate words: use a plain space`)
}

/**
 * `settle` serializes the options and parses them back, as every reader will. It returns the result, or an error.
 *
 * The result must contain no unchecked option: a newline in a value would create another option on the machine that
 * runs the unit. A value that ends in a backslash continues with the next option, as in the original, because people
 * leave blanks after the backslash and do mean a continuation.
 */
function settle(options: readonly UnitOption[]): UnitOption[] | string {
  try {
    const settled = parseUnit(serializeUnit(options))
    return namesOf(settled) === namesOf(joined(options)) ? settled : 'the options do not make a unit file'
  } catch (error) {
    if (!(error instanceof UnitSyntaxError)) throw error
    return error.message
  }
}

/** Options without those that are the rest of a value, in the order of the text. */
function joined(options: readonly UnitOption[]): UnitOption[] {
  const sections = [...new Set(options.map(({ section }) => section))]
  return sections.flatMap(name => {
    const own = options.filter(({ section }) => section === name)
    return own.filter((_, at) => at === 0 || !own[at - 1]!.value.endsWith('\\'))
  })
}

function namesOf(options: readonly UnitOption[]): string {
  return JSON.stringify(options.map(({ section, name }) => [section, name.trim()]))
}

function peerProblem(fleet: FleetOptions): string | undefined {
  const conflicts = fleet.all('Conflicts').flatMap(text => text.split(/\s+/))
  for (const peer of fleet.all('MachineOf')) {
    for (const [kind, patterns] of [
      ['conflict', conflicts],
      ['replace', fleet.all('Replaces')],
    ] as const) {
      const pattern = patterns.find(text => text !== '' && compileGlob(text).matches(peer))
      if (pattern !== undefined)
        return `unresolvable requirements: peer ${JSON.stringify(peer)} matches ${kind} ${JSON.stringify(pattern)}`
    }
  }
  return undefined
}

function pairProblem(fleet: FleetOptions): string | undefined {
  const has: Record<string, boolean> = {
    MachineID: fleet.first('MachineID') !== undefined,
    Peers: fleet.all('MachineOf').length > 0,
    Conflicts: fleet.all('Conflicts').length > 0,
    Global: isTruthy(fleet.all('Global').at(-1)),
    Replaces: fleet.all('Replaces').length > 0,
    Spread: fleet.all('Spread').length > 0,
  }
  const pair = FORBIDDEN.find(([a, b]) => has[a] && has[b])
  return pair === undefined ? undefined : `${pair[0]} cannot be used with ${pair[1]}`
}
