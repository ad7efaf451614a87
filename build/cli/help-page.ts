import { parseArgs } from 'node:util'
import type { Command, Flag } from './command.ts'
import { ACTION_PAGES, type ActionPage, DELETES } from './help-texts.ts'

/** The flags that every page has. */
const EVERYWHERE = ['help', 'quiet']

/** The page of a command or of its action. That of a command with actions lists them, and leaves their flags to them. */
export function helpPage(command: Command, action = ''): string {
  const pages = ACTION_PAGES[command.name]
  const { name, summary, usage, examples } = command
  if (pages === undefined) return layOut(command, '', { summary, usage })
  if (action !== '') return layOut(command, action, pages[action]!)
  const rows = Object.entries(pages)
    .filter(([word]) => word !== '')
    .map(
      ([word, page]) =>
        `  ${word.padEnd(12)} ${page.summary}${word === command.defaultAction ? ' (default)' : ''}`,
    )
  const actions = [
    ...section('actions', rows),
    '',
    `\`orlop ${name} ACTION --help\` shows an action's options and examples, and says what it deletes.`,
  ]
  if ('' in pages) return [layOut(command, '', { ...pages[''], summary }), ...actions].join('\n')
  const head = [`orlop ${name}: ${summary}`, '', `usage: orlop ${name} ${usage}`]
  return [...head, ...actions, ...section('example', exampleLines(examples.slice(0, 1)))].join('\n')
}

/** `actionIn` returns the action that the arguments of a command name, or `''`. A flag's value is none. */
export function actionIn(command: Command, words: readonly string[]): string {
  const options = Object.fromEntries(
    Object.entries(command.flags).map(([name, { type, short }]) => [
      name,
      short ? { type, short } : { type },
    ]),
  )
  const [first = ''] = parseArgs({ args: [...words], options, strict: false }).positionals
  return command.actions?.includes(first) ? first : ''
}

function layOut(command: Command, action: string, page: ActionPage): string {
  const title = `${command.name} ${action}`.trimEnd()
  const shown = page.flags && [...page.flags, ...EVERYWHERE]
  const flags = Object.entries(command.flags).filter(
    ([name, flag]) => shown?.includes(name) ?? flag.actions?.includes(action) !== false,
  )
  const examples = command.examples.filter(
    ([line]) => !(command.name in ACTION_PAGES) || exampleAction(command, line) === action,
  )
  const effect = typeof command.effect === 'object' ? command.effect[action] : command.effect
  const deletes = DELETES[title] ?? (effect === 'reads' ? 'Nothing.' : undefined)
  return [
    `orlop ${title}: ${page.summary}`,
    '',
    `usage: orlop ${title} ${page.usage}`.trimEnd(),
    ...section('deletes', deletes?.split('\n').map(line => `  ${line}`) ?? []),
    ...section(
      'options',
      flags.map(([name, flag]) => flagLine(name, flag, command.actions ?? [])),
    ),
    ...section('examples', exampleLines(examples)),
  ].join('\n')
}

function exampleAction(command: Command, line: string): string {
  const words = line.split(' ')
  return actionIn(command, words.slice(words.indexOf(command.name) + 1)) || (command.defaultAction ?? '')
}

function flagLine(name: string, flag: Flag, actions: readonly string[]): string {
  const head = `${flag.short ? `-${flag.short}, ` : '    '}--${name}${flag.type === 'string' ? ` ${flag.value ?? 'VALUE'}` : ''}`
  // For the shells' completion a flag's text begins with its actions, which the page of one of them need not say.
  const [before = '', ...rest] = flag.help.split(': ')
  const help = before.split(', ').every(word => actions.includes(word)) ? rest.join(': ') : flag.help
  return `  ${head.padEnd(26)} ${help}${flag.default ? ` (default: ${flag.default})` : ''}`
}

function exampleLines(examples: Command['examples']): string[] {
  return examples.map(([line, meaning]) => `  ${line}\n      ${meaning}`)
}

function section(title: string, lines: readonly string[]): string[] {
  return lines.length > 0 ? ['', `${title}:`, ...lines] : []
}
