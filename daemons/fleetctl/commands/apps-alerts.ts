import type { Command } from '../command.ts'

export const ALERT_COMMANDS: readonly Omit<Command, 'run'>[] = []
