import type { FlagSpec } from '#lib/cli/flags.ts'

/** `flag` describes a flag without a value. */
export const flag = (name: string, usage: string): FlagSpec => ({ names: [name], type: 'bool', usage })

/** `list` describes a flag that may be repeated. */
export const list = (names: FlagSpec['names'], placeholder: string, usage: string): FlagSpec => ({
  names,
  type: 'string',
  placeholder,
  usage,
  isRepeatable: true,
})

export const YES: FlagSpec = {
  names: ['yes', 'y'],
  type: 'bool',
  usage: 'do not ask; needed without a terminal',
}
