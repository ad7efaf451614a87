// The owner's commands, and the messages that the owner gets.

import { slowly } from '../builder/scene.ts'
import type { Year } from './scene.ts'

const TOPIC = 'reader'
/** A login takes seconds of an emulated processor, and asking a server on this host next to nothing. */
export const LOGIN_EACH_MS = 45_000
export const ASK_EACH_MS = 3_000

/** `enter` types a command that must succeed, with the owner's words in place of the manual's, and returns the screen. */
export async function enter(year: Year, line: string, more: Record<string, string> = {}): Promise<string> {
  const words = [...Object.entries(more), ...Object.entries(year.own)]
  const typed = words.reduce((text, [example, own]) => text.replaceAll(example, own), line)
  const { status, text } = await year.owner.enter(typed)
  if (status !== 0) throw new Error(`${typed} ended with status ${status}:\n${text}`)
  return text
}

/** `output` returns what a command prints, whatever its status, and keeps it out of the log. */
export async function output({ owner }: Year, line: string): Promise<string> {
  const terminal = owner.shell(`{ ${line}; } < /dev/null 2> /dev/null | cat`)
  await terminal.ended
  return terminal.text.replaceAll('\r', '')
}

/** `untilJson` repeats a command with `--json` until its answer holds. */
export async function untilJson<T>(
  year: Year,
  line: string,
  what: string,
  holds: (body: T) => unknown,
): Promise<T> {
  console.log(`# waiting for ${what}`)
  return await slowly(what, LOGIN_EACH_MS, async () => {
    const body = JSON.parse(await output(year, `${line} --json`))
    return holds(body) ? body : undefined
  })
}

/** `linesOf` returns the lines of all messages so far. A message has one line for each trouble. */
export async function linesOf({ ntfy }: Year): Promise<string[]> {
  return (await ntfy.messages(TOPIC)).flatMap(({ message }) => message.split('\n'))
}

/** `expectLine` returns the first line that matches and was not expected before, if it has come. */
async function expectLine(year: Year, pattern: RegExp): Promise<string | undefined> {
  const lines = await linesOf(year)
  const at = lines.findIndex((line, at) => !year.expectedLines.has(at) && pattern.test(line))
  if (at >= 0) year.expectedLines.add(at)
  return lines[at]
}

/** `told` waits for such a line. */
export function told(year: Year, pattern: RegExp): Promise<string> {
  console.log(`# waiting for the message ${pattern}`)
  return slowly(`the message ${pattern}`, ASK_EACH_MS, () => expectLine(year, pattern))
}
