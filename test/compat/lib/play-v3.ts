import { join } from 'node:path'
import type { Client } from './client.ts'
import type { Names } from './normalise.ts'
import { normaliseV3 } from './normalise-v3.ts'
import { readScripts, type Script } from './play.ts'
import { type Answer, type Step, stepsOf } from './script.ts'

/** A script names ids by these placeholders. Each stands for the last match in the output so far. */
const LEARNED = [
  ['{lease}', /^lease (\w+) granted with TTL\(\d+s\)$/m],
  ['{member}', /^(\w+), started, /m],
  ['{added}', /^Member +(\w+) added /m],
] as const

/** The scripts of the v3 API, by name. */
export function readScriptsV3(): Promise<Script[]> {
  return readScripts(join(import.meta.dirname, '../script-v3'))
}

/** `playV3` plays a script against a server, and normalises the answers. Commands may write files to `folder`. */
export async function playV3(
  { items }: Script,
  client: Client,
  names: Names,
  folder: string,
): Promise<Map<Step, Answer>> {
  const known = new Map([
    ['{client}', names.client],
    ['{address}', new URL(names.client).host],
    ['{peer}', names.peer],
    ['{folder}', folder],
  ])
  const given = new Map(known)
  const fill = (text: string): string => text.replaceAll(/\{\w+\}/g, name => known.get(name) ?? name)
  const answers = new Map<Step, Answer>()
  for (const step of stepsOf(items)) {
    const all = Object.entries({ ETCDCTL_API: '3', ETCDCTL_ENDPOINTS: '{client}', ...step.env })
    const env = Object.fromEntries(
      all.filter(([, value]) => value !== '').map(([name, value]) => [name, fill(value)]),
    )
    const answer = await client({ ...step, words: step.words.map(fill) }, env)
    for (const [name, pattern] of LEARNED) {
      const id = pattern.exec(answer.out)?.[1]
      if (id !== undefined) known.set(name, id)
    }
    answers.set(step, normaliseV3(answer, given))
  }
  return answers
}
