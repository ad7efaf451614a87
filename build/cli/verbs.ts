// The verbs of apps, which `orlop` shares with fleetctl, and the advice that names them.

import { APP_COMMANDS } from '../../daemons/fleetctl/commands/apps.ts'
import { shellQuote } from '../vm/machine/arguments.ts'

/** fleetctl's other commands are for units, and some of their names mean the virtual machines in `orlop`. */
export const VERBS: readonly string[] = [
  ...APP_COMMANDS.map(({ name }) => name),
  'start',
  'stop',
  'restart',
  'dashboard',
]

/** `Caller` says how the user has reached a cluster, and so what has to be typed to reach it again. */
export interface Caller {
  /** The way to call `orlop`, such as `npx orlop`. It is undefined for the program `fleetctl`. */
  orlop: string | undefined
  /** It is undefined until a cluster is chosen. */
  kind: 'folder' | 'local' | undefined
  /** `--cluster DIR` or `--local`, if a command without them would reach another cluster. */
  flags: readonly string[]
}

/** A word of a path, a unit's name or a longer command is no advice. */
const FLEETCTL =
  /(?<![\w./=@-]|-- (?:cluster )?|ssh \S+ (?:-- )?)(?:orlop (?:cluster )?)?fleetctl (help )?([a-z][a-z-]*)(?![\w./-]\w)/g
const ORLOP = /(?<![\w./=@-])orlop (?:-- )?(?=([a-z][a-z-]*))/g

/** `splitChoice` takes off the flags that choose a cluster, which may stand before the command. */
export function splitChoice(words: readonly string[]): { choice: string[]; rest: string[] } {
  // pnpm passes on the `--` of `pnpm run orlop -- status`, which npm removes.
  const first = words[0] === '--' ? 1 : 0
  let at = first
  while (/^--(local|cluster(=.*)?)$/s.test(words[at] ?? '')) at += words[at] === '--cluster' ? 2 : 1
  return { choice: words.slice(first, at), rest: words.slice(at) }
}

/**
 * `advise` rewrites each `fleetctl COMMAND` of a message to what this user has to type. Machines write their messages
 * in that form, since they know neither the user's program nor the folder.
 *
 * @param commands the names of all commands of fleetctl
 */
export function advise(caller: Caller, commands: readonly string[], message: string): string {
  const { orlop, kind, flags } = caller
  const rewrite = (whole: string, help = '', name = ''): string => {
    if (!commands.includes(name)) return whole
    if (orlop === undefined)
      return ['fleetctl', ...(help ? [] : flags.map(shellQuote)), help + name].join(' ')
    if (VERBS.includes(name)) return `${orlop} ${help}${name}`
    if (kind === undefined) return whole
    return `${orlop} ${kind === 'local' ? '' : 'cluster '}fleetctl ${help}${name}`
  }
  return withChoice(flags, message.replace(FLEETCTL, rewrite))
}

/** `withChoice` adds the flags to each `orlop cluster ACTION` and `orlop VERB` of a message. */
export function withChoice(flags: readonly string[], message: string): string {
  if (flags.length === 0) return message
  return message.replace(ORLOP, (whole, name: string) => {
    const takesFlags = VERBS.includes(name) || (name === 'cluster' && flags[0] !== '--local')
    return takesFlags ? `${whole}${flags.map(shellQuote).join(' ')} ` : whole
  })
}
