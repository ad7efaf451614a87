import { printable } from '#lib/printable.ts'
import { nearest } from '#lib/text/nearest.ts'
import { type Given, SERVE_FLAGS, SERVE_TASKS, ServeUsageError } from './options.ts'

interface Form {
  /** The words that select it, for messages. */
  name: string
  usage: string
  operands: { min: number; max: number }
  flags: readonly string[]
}

const form = (name: string, rest: string, min: number, max: number, flags: readonly string[]): Form => ({
  name,
  usage: `${name} ${rest}`,
  operands: { min, max },
  flags,
})

const SERVING = ['data', 'listen', 'tls-cert', 'tls-key', 'release', 'url', 'secret-file', 'hook']
const FORMS = {
  serve: form('serve', '--data DIR [--release DIR]...', 0, 0, SERVING),
  token: form('serve token', 'NAME --data DIR [--role ROLE]', 1, 1, ['data', 'role']),
  list: form('serve token --list', '--data DIR [--json]', 0, 0, ['data', 'list', 'json']),
  remove: form('serve token --remove', 'NAME --data DIR', 1, 1, ['data', 'remove']),
  export: form('serve export', '[FILE] --data DIR', 0, 1, ['data']),
  import: form('serve import', 'FILE --data DIR', 1, 1, ['data']),
  fake: form('serve fake', '[--server URL] [--machines N]', 0, 0, ['server', 'machines', 'failing', 'speed']),
}

/** Checks that operands and flags fit the subcommand, before anything is opened or created. @throws ServeUsageError */
export function checkUsage(given: Given): void {
  const { name, usage, operands, flags } = formOf(given)
  const refuse = (message: string): never => {
    throw new ServeUsageError(printable(message), `usage: ${usage}`)
  }
  for (const flag of Object.keys(SERVE_FLAGS)) {
    if (!isGiven(given, flag)) continue
    if (!flags.includes(flag)) refuse(`--${flag} does not apply to ${name}`)
    if (given.text(flag) === '' || given.all(flag).includes('')) refuse(`--${flag} is empty`)
  }
  const names = given.operands.slice(1)
  if (names.length > operands.max) refuse(`unexpected operand '${names[operands.max]}'`)
  if (names.length < operands.min || names.includes('')) refuse('an operand is missing')
  if (flags.includes('data') && given.text('data') === undefined)
    throw new ServeUsageError('--data is missing', "specify a folder for the server's database")
}

function formOf(given: Given): Form {
  const [word] = given.operands
  if (word === undefined) return FORMS.serve
  if (word === 'token' && given.set('list')) return FORMS.list
  if (word === 'token' && given.set('remove')) return FORMS.remove
  const task = SERVE_TASKS.find(task => task === word)
  if (task !== undefined) return FORMS[task]
  const meant = nearest(word, SERVE_TASKS)
  throw new ServeUsageError(
    `serve has no subcommand '${printable(word)}'`,
    meant === undefined ? `it has ${SERVE_TASKS.join(', ')}` : `did you mean '${meant}'?`,
  )
}

function isGiven(given: Given, flag: string): boolean {
  return given.set(flag) || given.all(flag).length > 0 || given.text(flag) !== SERVE_FLAGS[flag]!.default
}
