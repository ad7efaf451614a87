import { setTimeout as pause } from 'node:timers/promises'
import type { Test } from 'tap'
import { patience } from '../../../lib/pace.ts'
import type { Operator } from './operator.ts'

const SOON_MS = 600_000
const LOOK_MS = 3000
const KILLED = 137

/** A small app. Its page has the word. */
export function siteFile(word: string, instances = 1): Record<string, string> {
  const command = `sh -c 'mkdir -p /www && echo ${word} > /www/index.html && exec httpd -f -h /www'`
  return {
    'compose.yaml': `name: site\nservices:\n  web:\n    image: busybox\n    init: true\n    scale: ${instances}\n    command: ${command}\n`,
  }
}

/** `eventually` waits for a condition, through errors too. */
export async function eventually(what: string, holds: () => Promise<boolean>): Promise<void> {
  let last: unknown
  for (const endAt = performance.now() + patience(SOON_MS); performance.now() < endAt; await pause(LOOK_MS))
    try {
      if (await holds()) return
    } catch (error) {
      last = error
    }
  throw new Error(`${what}: not in time; last error: ${last}`)
}

/** `killInEach` types a command again and again, and kills it in each of these steps. */
export async function killInEach(
  t: Test,
  operator: Operator,
  words: string[],
  steps: readonly [RegExp, number][],
): Promise<void> {
  for (const [at, afterMs] of steps) {
    const { status, text } = await operator.type(words, { at, afterMs })
    if (!t.equal(status, KILLED, `killed ${afterMs / 1000} s after ${at}`)) throw new Error(text)
  }
}

/** `inOrder` runs steps that build on one another, until one fails. */
export async function inOrder(
  t: Test,
  steps: Readonly<Record<string, (t: Test) => Promise<void>>>,
): Promise<void> {
  for (const [name, step] of Object.entries(steps)) if (t.passing()) await t.test(name, { timeout: 0 }, step)
}
