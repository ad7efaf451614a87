import type { Level } from './shapes.ts'

export { clockText, counted } from '../text/words.ts'

const WORST_FIRST: readonly Level[] = ['bad', 'warn', 'moving', 'good', 'idle']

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
