import type { FlagSpec, Flags } from '#lib/cli/flags.ts'
import type { Client } from './client.ts'
import type { Settings } from './fleetctl-flags.ts'
import type { Io } from './io.ts'

export interface Context {
  flags: Flags
  words: readonly string[]
  settings: Settings
  io: Io
  /** Connects on the first call. */
  connect: () => Promise<Client>
}

export interface Command {
  name: string
  /** One line. */
  summary: string
  /** Its arguments: `UNIT...`. */
  usage: string
  /** Some lines, with examples. */
  description: string
  flags?: readonly FlagSpec[]
  /**
   * Each command of the table says this. One that `changes` the cluster, with any of its flags, shows a plan and takes
   * `--dry-run` and `--yes`. One that `runs` the user's own program cannot know what that changes, and refuses both.
   */
  effect?: 'reads' | 'changes' | 'runs'
  /** `passesOn` says whether the arguments after `--`, or after the first operand, belong to a remote command. */
  passesOn?: boolean
  hidden?: boolean
  run(context: Context): Promise<number>
}
