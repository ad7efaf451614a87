import { linesText } from '../apps/text.ts'
import type { Level } from './shapes.ts'

const WORST_FIRST: readonly Level[] = ['bad', 'warn', 'moving', 'good', 'idle']
/** A browser lays out a longer text slowly, and nobody reads it. */
const TEXT_CHARACTERS_MAX = 4_000

/** `byLevel` sorts the worst first. */
export function byLevel(a: { level: Level }, b: { level: Level }): number {
  return WORST_FIRST.indexOf(a.level) - WORST_FIRST.indexOf(b.level)
}

/** `byName` sorts `web@2` before `web@10`. */
export function byName(a: { name: string }, b: { name: string }): number {
  const [first, second] = [a.name, b.name].map(name =>
    name.replaceAll(/\d+/g, digits => digits.padStart(10, '0')),
  )
  return first! < second! ? -1 : first! > second! ? 1 : 0
}

/** `counted` returns `1 app` or `2 apps`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** `jsonLine` is the only way to the page. It shows the control characters of each text as `fleetctl logs` does. */
export function jsonLine(value: unknown): string {
  const shown = (text: string): string =>
    linesText([text.length > TEXT_CHARACTERS_MAX ? `${text.slice(0, TEXT_CHARACTERS_MAX)}…` : text]).slice(
      0,
      -1,
    )
  return `${JSON.stringify(value, (_, field) => (typeof field === 'string' ? shown(field) : field))}\n`
}
