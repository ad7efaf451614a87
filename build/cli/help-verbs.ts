// The verbs of apps, as the overview and the shells' completion show them.

import type { FlagSpec } from '#lib/cli/flags.ts'
import { COMMANDS as FLEETCTL_COMMANDS } from '../../daemons/fleetctl/program.ts'
import { GROUPS } from '../../daemons/fleetctl/topics.ts'
import type { Command, Flag } from './command.ts'
import { VERBS } from './verbs.ts'

/** All that help and completion need of a command. */
export type Described = Pick<Command, 'name' | 'summary' | 'flags' | 'operands' | 'actions' | 'completes'>

const CHOICE_FLAGS: Record<string, Flag> = {
  cluster: { type: 'string', value: 'DIR', help: "the cluster's folder" },
  local: { type: 'boolean', help: 'the virtual machines on this computer' },
}

/** fleetctl's groups that have verbs. Its commands for units are none, although `start` and `stop` take units too. */
export const VERB_GROUPS = GROUPS.filter(({ title }) => title !== 'units')
  .map(group => ({ ...group, names: group.names.filter(name => VERBS.includes(name)) }))
  .filter(({ names }) => names.length > 0)

export const VERB_COMMANDS: readonly Described[] = FLEETCTL_COMMANDS.filter(({ name }) =>
  VERBS.includes(name),
).map(({ name, summary, usage, flags = [] }) => ({
  name,
  summary: summary[0]!.toLowerCase() + summary.slice(1),
  flags: { ...Object.fromEntries(flags.filter(({ hidden }) => !hidden).map(flagOf)), ...CHOICE_FLAGS },
  operands: { min: 0, max: usage === '' ? 0 : Number.POSITIVE_INFINITY },
  ...(/FILE|KIT|PATH/.test(usage) && { completes: 'files' as const }),
}))

function flagOf({ names, type, placeholder, usage, isRepeatable }: FlagSpec): [string, Flag] {
  const short = names.find(name => name.length === 1)
  const flag: Flag = {
    type: type === 'bool' ? 'boolean' : 'string',
    help: usage,
    multiple: isRepeatable === true,
  }
  return [names[0]!, { ...flag, ...(short && { short }), ...(placeholder && { value: placeholder }) }]
}
