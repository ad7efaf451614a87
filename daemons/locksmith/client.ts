import { parseFlags } from '#lib/cli/flags.ts'
import { describeFailure } from '#lib/errors.ts'
import { readConfig } from './core/config.ts'
import { type Environment, FLAGS, readStore } from './core/locksmith-flags.ts'

/** Says why locksmithd would refuse these variables, for the program that sets them. Undefined if it takes them. */
export function refusalOf(env: Environment): string | undefined {
  try {
    readStore(parseFlags(FLAGS, []).flags, [], env, 'LOCKSMITHD')
    readConfig(env)
    return undefined
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return line
  }
}
