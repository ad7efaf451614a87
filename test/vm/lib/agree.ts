import type { Terminal } from '../../../build/vm/machine/host/terminal.ts'

const QUESTION = 'Type "yes" to go on: '

/** `agreeing` answers the question that follows a plan of `orlop`, as its user would. */
export function agreeing(terminal: Terminal): Terminal {
  let tail = ''
  terminal.onData(data => {
    tail = (tail + data).slice(-QUESTION.length)
    if (tail === QUESTION) terminal.write('yes\r')
  })
  return terminal
}
