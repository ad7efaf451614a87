import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'

/** `ciScripts` returns the scripts of the two jobs in docs/ci.md. */
export function ciScripts(): { github: string; gitlab: string } {
  const page = readFileSync(join(import.meta.dirname, '../../docs/ci.md'), 'utf8')
  const [github, gitlab] = [...page.matchAll(/^```yaml\n(.*?)^```$/gms)].map(
    ([, text]) => parse(text!).deploy,
  )
  return { github: github.steps[0].run, gitlab: gitlab.script }
}
