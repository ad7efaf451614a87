// The two sides of a differential test, and their comparison.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { ROOT } from '../../lib/image.ts'
import type { Lab } from '../lab.ts'
import { DIFFERENCES } from './differences.ts'
import type { Project } from './projects.ts'
import { observationsIn, observing, removing, type Side, starting } from './shell.ts'

export const MACHINE = 'core-01'
/** Their checks would slow the others down. The rest stay, since a removal costs as much as a start. */
export const CHECKED = ['start', 'pair', 'health']

interface Seen {
  seen: Map<string, string>
  plans: Record<string, string>
}

/** `openSide` returns what one side has seen and planned so far, and a function that runs more projects together. */
export function openSide(
  lab: Lab,
  side: Side,
  projects: Readonly<Record<string, Project>>,
): Seen & { group(names: string[]): Promise<void> } {
  const { seen, plans }: Seen = { seen: new Map(), plans: {} }
  const script = async (name: string, text: string): Promise<string> => {
    const output = await lab.script(MACHINE, `side=${side}\n${text}`)
    for (const [what, value] of observationsIn(name, output)) seen.set(what, value)
    process.stderr.write(`${side}, ${name}:\n${output}`)
    return output
  }
  const group = async (names: string[]): Promise<void> => {
    for (const name of names) plans[name] = await script(name, starting(side, name, projects[name]!))
    for (const name of names) await script(name, observing(name, projects[name]!))
    if (CHECKED.includes(names[0]!)) await lab.script(MACHINE, removing(side, names))
  }
  return { seen, plans, group }
}

/** `compare` allows only the differences that both the plan and the manual name. */
export async function compare(t: Test, compose: Seen, cluster: Seen): Promise<void> {
  const projectOf = (observation: string): string => observation.split(':')[0]!
  const known = DIFFERENCES.filter(({ observations }) => projectOf(observations[0]!) in compose.plans)
  const names = [...new Set([...compose.seen.keys(), ...cluster.seen.keys()])].sort()
  const differing = names.filter(name => compose.seen.get(name) !== cluster.seen.get(name))
  t.comment(
    `${Object.keys(compose.plans).length} projects, ${names.length} observations, ${differing.length} differ`,
  )
  for (const name of differing)
    t.comment(
      `${name}: ${JSON.stringify(compose.seen.get(name))} by Compose, ${JSON.stringify(cluster.seen.get(name))} here`,
    )
  const failed = names.filter(name => name.endsWith('status of the start') && compose.seen.get(name) !== '0')
  t.strictSame(failed, [], 'Compose starts each project')
  t.strictSame(differing, known.flatMap(({ observations }) => observations).sort(), 'no other differences')
  const manual = await readFile(join(ROOT, 'docs/apps-compose.md'), 'utf8')
  const table = manual.split('\n## Differences\n')[1]?.split('\n## ')[0] ?? ''
  for (const { observations, plan, manual } of known) {
    for (const project of new Set(observations.map(projectOf)))
      t.match(cluster.plans[project], plan, `the plan of ${project} says: ${plan}`)
    t.match(table, manual, `the manual says: ${manual}`)
  }
}
