import { createInterface } from 'node:readline/promises'
import { isatty } from 'node:tty'
import type { Asker } from '../cli/consent.ts'

/**
 * `terminalAsk` returns a way to ask the user, if there is one. A script that sends stderr to a file may still have
 * its caller's terminal as stdin, and would wait for the answer to a question that nobody sees.
 */
export function terminalAsk(): Asker['ask'] {
  return isatty(0) && isatty(2) ? ask : undefined
}

/** `processAsker` speaks through this process's own streams. */
export function processAsker(): Asker {
  return {
    out: text => void process.stdout.write(text),
    err: text => void process.stderr.write(text),
    ask: terminalAsk(),
  }
}

/** The end of the input is an empty answer. */
async function ask(question: string): Promise<string> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr, terminal: false })
  const ended = new Promise<string>(resolve => terminal.once('close', () => resolve('')))
  const answer = await Promise.race([terminal.question(question).catch(() => ''), ended])
  terminal.close()
  return answer
}
