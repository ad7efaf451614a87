import type { FlagSpec } from '#lib/cli/flags.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import { nameFromArgument, splitName } from '#lib/fleet/unit/name.ts'
import type { Client } from '../client.ts'
import type { Context } from '../command.ts'
import { Lines, type Voice } from '../lines.ts'
import { View } from '../view.ts'
import type { Late, Patience } from '../waits.ts'

export const WAITING: readonly FlagSpec[] = [
  { names: ['no-block'], type: 'bool', usage: 'do not wait' },
  {
    names: ['block-attempts'],
    type: 'int',
    default: '0',
    usage: 'wait at most this many times 2 seconds; 0 waits until the unit fails or is stuck',
  },
]

/** `noUnits` prints a message and returns true if the command was given no units. */
export function noUnits({ words, io }: Context): boolean {
  if (words.length === 0) io.err('No units given\n')
  return words.length === 0
}

/** Units that are named and exist, each once, in the order in which they were named. */
export async function findUnits({ words, io }: Context, client: Client): Promise<UnitBody[]> {
  const names = [...new Set(words.map(nameFromArgument))]
  const view = await View.of(client, names)
  const found = names.map(name => view.unit(name)).filter(unit => unit !== undefined)
  if (found.length === 0) io.err('Units not found in registry\n')
  return found
}

/** `instancesOf` returns the cluster's instances of a template, sorted by name. */
export async function instancesOf(client: Client, template: string): Promise<UnitBody[]> {
  const instances = (await client.units()).filter(({ name }) => {
    const parts = splitName(name)
    return parts.template === template && !parts.isTemplate
  })
  return instances.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** `patienceOf` returns how long to wait, or undefined for not at all. */
export function patienceOf({ flags, io }: Context, client: Client): Patience | undefined {
  const attempts = flags.number('block-attempts')
  return flags.on('no-block') || attempts < 0 ? undefined : { io, client, attempts }
}

/** `tellLate` prints an error for each late unit. It returns the first message, or undefined if there is none. */
export function tellLate({ io }: Context, late: readonly Late[], what: string): string | undefined {
  const sentences = late.map(({ name, why }) => why || `timed out waiting for unit ${name} to ${what}`)
  for (const sentence of sentences) io.err(`Error waiting for units: ${sentence}\n`)
  return sentences[0]
}

/** The number of concurrent requests. A store commits many writes together as fast as one. */
const AT_ONCE_MAX = 16

/** `atOnce` starts `work` for each item in order, several at a time. After a failure it starts no more. */
export async function atOnce<T>(items: Iterable<T>, work: (item: T) => Promise<void>): Promise<void> {
  const left = [...items].reverse()
  const failures: unknown[] = []
  const worker = async (): Promise<void> => {
    while (failures.length === 0 && left.length > 0)
      await work(left.pop()!).catch((error: unknown) => void failures.push(error))
  }
  await Promise.all(Array.from({ length: Math.min(AT_ONCE_MAX, left.length) }, worker))
  if (failures.length > 0) throw failures[0]
}

/** `inOrder` works like `atOnce`, and prints the tasks' output in the order of the items. */
export async function inOrder<T>(
  voice: Voice,
  items: readonly T[],
  work: (item: T, own: Voice) => Promise<void>,
): Promise<void> {
  const lines = new Lines(voice)
  try {
    await atOnce(items.entries(), async ([at, item]) => {
      try {
        await work(item, lines.of(at))
      } finally {
        lines.done(at)
      }
    })
  } finally {
    lines.end()
  }
}

/** `putAll` sets the desired states of units, in bulk if the cluster supports that. */
export async function putAll(client: Client, units: readonly UnitBody[]): Promise<void> {
  if (units.length > 1 && (await client.putBulk?.(units)) === true) return
  await atOnce(units, unit => client.put(unit))
}

/** An error in one line. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
