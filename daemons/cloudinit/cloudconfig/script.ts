import type { ScriptStep } from '../plan/plan.ts'
import type { Substitutes } from '../plan/report.ts'
import { substitute } from './substitute.ts'

/**
 * The step of user data that is a script.
 *
 * @param encoding `latin1` if the text has one character for each byte
 */
export function compileScript(
  text: string,
  substitutes: Substitutes,
  encoding: 'utf8' | 'latin1' = 'utf8',
): ScriptStep {
  const content = Buffer.from(substitute(text, substitutes).text, encoding)
  return { kind: 'script', content, origin: { path: '', line: 1, column: 1 } }
}
