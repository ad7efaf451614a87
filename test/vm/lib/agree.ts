import type { Terminal } from '../../../build/vm/machine/host/terminal.ts'

/** The questions of `orlop`, and of the programs on a machine. Both are answered by `yes`. */
const QUESTIONS = ['Type "yes" to go on: ', '? [y/N] ']
const TAIL_LENGTH = Math.max(...QUESTIONS.map(({ length }) => length))

/** `agreeing` answers the question that follows a plan, as its user would. */
export function agreeing(terminal: Terminal): Terminal {
  let tail = ''
  terminal.onData(data => {
    tail = (tail + data).slice(-TAIL_LENGTH)
    if (QUESTIONS.some(question => tail.endsWith(question))) terminal.write('yes\r')
  })
  return terminal
}
