import { join } from 'node:path'
import { DELAY_MAX_MS, type SwitchStatus } from '../../vm/switch/control.ts'
import { SwitchClient } from '../../vm/switch/host/client.ts'
import { type Arguments, type CliContext, type Command, UsageError } from '../command.ts'
import { homeFolder } from './machines.ts'

const OPERANDS_MAX = 50
const ACTIONS = ['status', 'partition', 'cut', 'slow', 'heal'] as const

export const networkCommand: Command = {
  name: 'network',
  summary: 'show the network between the machines, or inject faults into it',
  usage:
    '[status [--json] | partition NAME... -- NAME... | cut FROM TO | slow FROM TO [--delay MS] [--jitter MS] [--drop RATIO] | heal]',
  flags: {
    json: { type: 'boolean', help: 'print the full status of the switch as JSON', actions: ['status'] },
    delay: {
      type: 'string',
      value: 'MS',
      help: 'delay each frame by this many milliseconds',
      actions: ['slow'],
    },
    jitter: {
      type: 'string',
      value: 'MS',
      help: 'vary the delay at random by up to this many milliseconds',
      actions: ['slow'],
    },
    drop: {
      type: 'string',
      value: 'RATIO',
      help: 'fraction of frames to drop, from 0 to 1',
      actions: ['slow'],
    },
  },
  operands: { min: 0, max: OPERANDS_MAX },
  actions: ACTIONS,
  defaultAction: 'status',
  completes: 'machines',
  takesRest: true,
  examples: [
    ['npm run orlop -- network partition core-01 -- core-02 core-03', 'separates core-01 from the other two'],
    [
      'npm run orlop -- network cut core-01 core-02',
      'drops the traffic from core-01 to core-02, in that direction only',
    ],
    [
      'npm run orlop -- network slow core-01 core-02 --delay 200 --drop 0.1',
      'adds 200 ms and 10 % loss in that direction',
    ],
    ['npm run orlop -- network status', 'lists the machines at the switch, and the faults'],
    ['npm run orlop -- network heal', 'removes all faults'],
  ],
  async plan(parsed, context) {
    return { lines: readAction(parsed, context).lines, asks: false }
  },
  async run(parsed, context) {
    const { act } = readAction(parsed, context)
    await act(await SwitchClient.open(join(homeFolder(), 'cluster', 'switch')))
    return 0
  },
}

/** Reads the command line before the switch is asked, so that wrong usage is reported without a switch too. */
function readAction(
  parsed: Arguments,
  { print }: CliContext,
): { lines: string[]; act(client: SwitchClient): Promise<void> } {
  const [action = 'status', ...operands] = parsed.operands
  const names = [...operands, ...(parsed.rest ?? [])]
  switch (action) {
    case 'partition': {
      const groups = groupsOf(operands, parsed.rest)
      const shown = groups.map(group => group.join(' ')).join(' | ')
      return {
        lines: [`This splits the network into ${shown}.`],
        async act(client) {
          await client.partition(groups)
          print(`Partitioned: ${shown}`)
        },
      }
    }
    case 'cut': {
      const [from, to] = way(names, 'cut')
      return {
        lines: [`This cuts the link from ${from} to ${to}.`],
        async act(client) {
          await client.cut(from, to)
          print(`Traffic from ${from} to ${to} is dropped.`)
        },
      }
    }
    case 'slow': {
      const [from, to] = way(names, 'slow')
      const link = linkOf(parsed)
      return {
        lines: [`This sets the link from ${from} to ${to}: ${linkText(link)}.`],
        async act(client) {
          await client.link({ from, to, ...link })
          print(`The link from ${from} to ${to} is changed.`)
        },
      }
    }
    case 'heal':
      expect(names.length === 0, 'heal takes no names')
      return {
        lines: ['This mends all links between the machines.'],
        async act(client) {
          await client.heal()
          print('All network faults are removed.')
        },
      }
    default:
      expect(names.length === 0, 'status takes no names')
      return {
        lines: [],
        async act(client) {
          for (const line of describe(await client.status(), parsed.set('json'))) print(line)
        },
      }
  }
}

/** Splits the arguments into the groups of a partition, at each `--`. */
export function groupsOf(first: readonly string[], rest: readonly string[] | undefined): string[][] {
  const groups: string[][] = [[...first]]
  if (rest !== undefined) groups.push([])
  for (const word of rest ?? [])
    if (word === '--') groups.push([])
    else groups.at(-1)!.push(word)
  expect(groups.length > 1 && groups.every(group => group.length > 0), 'partition needs NAME... -- NAME...')
  return groups
}

/** Formats the status of the switch as text or JSON. */
export function describe(status: SwitchStatus, json: boolean): string[] {
  if (json) return [JSON.stringify(status)]
  const ports = Object.entries(status.ports).filter(([name]) => name in status.names)
  const width = Math.max(4, ...ports.map(([name]) => name.length))
  return [
    ...ports.map(
      ([name, { connected }]) =>
        `${name.padEnd(width)}  ${connected ? 'connected' : 'absent   '}  ${status.names[name]}`,
    ),
    ...faultLines(status.faults),
  ]
}

function faultLines({ groups, isolated, cuts, links }: SwitchStatus['faults']): string[] {
  return [
    ...(groups.length > 0 ? [`partitioned: ${groups.map(group => group.join(' ')).join(' | ')}`] : []),
    ...isolated.map(({ port, direction }) => `${port}: isolated, ${direction}`),
    ...cuts.map(({ from, to }) => `${from} to ${to}: cut`),
    ...links.map(link => `${link.from} to ${link.to}: ${linkText(link)}`),
  ]
}

function linkText({ delayMs, jitterMs, dropRatio }: ReturnType<typeof linkOf>): string {
  return `delay ${delayMs} ms, jitter ${jitterMs} ms, loss ${dropRatio * 100} %`
}

function way(names: readonly string[], action: string): [string, string] {
  const [from, to] = names
  if (from === undefined || to === undefined || names.length > 2)
    throw new UsageError(`network: ${action} needs FROM TO`)
  return [from, to]
}

function linkOf(parsed: Arguments): { delayMs: number; jitterMs: number; dropRatio: number } {
  const number = (flag: string, max: number) => {
    const text = parsed.text(flag) ?? '0'
    if (/^\d+(\.\d+)?$/.test(text) && Number(text) <= max) return Number(text)
    throw new UsageError(`network: --${flag} must be a number from 0 to ${max}, not '${text}'`)
  }
  return {
    delayMs: number('delay', DELAY_MAX_MS),
    jitterMs: number('jitter', DELAY_MAX_MS),
    dropRatio: number('drop', 1),
  }
}

function expect(holds: boolean, message: string): void {
  if (!holds) throw new UsageError(`network: ${message}`)
}
