import { readFileSync } from 'node:fs'
import { TIME_FACTOR_FILE } from '../factor.ts'

/** `withTimeFactor` adds the machine's time factor to an environment, unless that has its own. */
export function withTimeFactor(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  try {
    return { ORLOP_TIME_FACTOR: readFileSync(TIME_FACTOR_FILE, 'utf8'), ...env }
  } catch {
    // Without the file, or the right to read it, the usual timeouts hold.
    return env
  }
}
