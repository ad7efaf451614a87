import type { UnitOption } from '../model.ts'
import { nameProblem } from './name.ts'
import { parseCpu, parseMemory } from './quantity.ts'
import { FleetOptions, isFalsy, isTruthy, splitPair } from './requirements.ts'

/*
 * Finds [X-Fleet] values that can never match anything. The original accepts them silently, and the unit then runs
 * nowhere, or beside a unit that it was meant to avoid.
 */

/** A unit name for which no specifier expands to nothing. */
const SAMPLE = 'x@x.service'
const SPECIFIER = /%[a-zA-Z]/
const QUOTE = /["']/
const COMMENT = /\s[#;]/

/** One value as it was written, and as it would be in some unit. */
interface Value {
  written: string
  sample: string
}

/** `Check` returns the problem with a value, or undefined for a good one. */
type Check = (value: Value) => string | undefined

const CHECKS: Readonly<Record<string, Check>> = {
  MachineID: ({ sample }) => (/^[0-9A-Za-z-]+$/.test(sample) ? undefined : 'write the ID of a machine'),
  MachineOf: ({ sample }) =>
    /[\s,]/.test(sample.trim()) ? 'write a line for each unit' : nameProblem(sample),
  MachineMetadata: ({ sample }) => {
    if (QUOTE.test(sample[0] ?? '')) return 'leave the quotes out'
    return splitPair(sample) === undefined || sample.endsWith(',') ? 'write it as key=value' : undefined
  },
  Conflicts: checkPatterns,
  Spread: checkPatterns,
  Replaces: ({ sample }) => (/[\s,"']/.test(sample) ? 'write a line for each name' : undefined),
  Global: checkTruth,
  Rebalance: checkTruth,
  Temporary: checkTruth,
  MemoryReservation: ({ sample }) =>
    parseMemory(sample) === undefined ? 'write an amount such as 512M' : undefined,
  CPUReservation: ({ sample }) =>
    parseCpu(sample) === undefined ? 'write cores such as 0.5 or 500m' : undefined,
}

/** The first value of [X-Fleet] that means nothing, with what to do; undefined when all are good. */
export function valuesProblem(options: readonly UnitOption[]): string | undefined {
  for (const [key, check] of Object.entries(CHECKS)) {
    for (const value of valuesOf(options, key)) {
      const problem = generalProblem(key, value) ?? check(value)
      if (problem !== undefined) return `invalid ${key} ${JSON.stringify(value.written)}: ${problem}`
    }
  }
  return undefined
}

function generalProblem(key: string, { sample }: Value): string | undefined {
  if (SPECIFIER.test(sample)) return 'only %n, %N, %p and %i are replaced in it'
  // In `Conflicts`, the words of a comment become names that match no unit, which only causes a warning.
  return key !== 'Conflicts' && COMMENT.test(sample) ? 'a comment needs a line of its own' : undefined
}

/** `patternWarnings` reports plain patterns that are not valid unit names, and so have no effect. */
export function patternWarnings(options: readonly UnitOption[]): string[] {
  return ['Conflicts', 'Replaces', 'Spread'].flatMap(key =>
    valuesOf(options, key)
      .flatMap(({ sample }) => sample.split(/\s+/))
      .filter(name => name !== '' && !/[*?[\\]/.test(name) && nameProblem(name) !== undefined)
      .map(name => {
        const hint = nameProblem(`${name}.service`) === undefined ? `; did you mean ${name}.service?` : ''
        return `${key} ${JSON.stringify(name)} is not a unit name${hint}`
      }),
  )
}

function valuesOf(options: readonly UnitOption[], key: string): Value[] {
  const samples = new FleetOptions(options, SAMPLE).all(key)
  return new FleetOptions(options).all(key).map((written, at) => ({ written, sample: samples[at]! }))
}

function checkPatterns({ sample }: Value): string | undefined {
  return /[,"']/.test(sample) ? 'separate names by blanks only' : undefined
}

function checkTruth({ sample }: Value): string | undefined {
  return isTruthy(sample) || isFalsy(sample) ? undefined : 'write true or false'
}
