import type { Command } from '../command.ts'

export const LOGS_COMMAND: Omit<Command, 'run'> = {
  name: 'logs',
  effect: 'reads',
  summary: "Print the journals of an app's services",
  usage: 'APP [SERVICE]',
  description: `Prints the lines of all revisions, jobs and machines in the order of time. Each begins with its service and instance.
A TIME is a duration before now, such as 10m or 1h30m, or a date, such as 2026-01-31 or 2026-01-31T14:00:00Z.

fleetctl logs shop
fleetctl logs -f shop web
fleetctl logs -t --since 1h shop`,
  flags: [
    {
      names: ['lines', 'n'],
      type: 'uint',
      default: '20',
      usage: 'recent lines of each instance; with --since, all unless this is given',
    },
    { names: ['follow', 'f'], type: 'bool', usage: 'keep printing new lines, also of new instances' },
    { names: ['since'], type: 'string', placeholder: 'TIME', usage: 'only lines from this time on' },
    { names: ['until'], type: 'string', placeholder: 'TIME', usage: 'only lines up to this time' },
    { names: ['timestamps', 't'], type: 'bool', usage: "show each line's time, in UTC" },
    { names: ['json'], type: 'bool', usage: 'print each line as an object of JSON' },
  ],
}
