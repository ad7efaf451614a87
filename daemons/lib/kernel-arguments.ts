import { UserError } from './errors.ts'
import { printable } from './printable.ts'

/** `KernelArguments` says how a machine's command line differs from that of the release. */
export interface KernelArguments {
  add: string[]
  remove: string[]
}

export const KERNEL_ARGUMENTS_FILE = '/etc/orlop/kernel-arguments'
/** The kernel takes 2047 bytes, and a release and its slot need about 500. */
export const KERNEL_ARGUMENTS_BYTES_MAX = 1024
/** These characters mean nothing to GRUB between double quotes. */
const WORD = /^\w[\w.,:=/@%+!*^~[\]-]*$/
const SHOWN_MAX = 60

/** `whyNoArgument` says why a word cannot be added to or removed from the command line; else undefined. */
export function whyNoArgument(word: string): string | undefined {
  const name = `kernel argument '${printable(word.slice(0, SHOWN_MAX))}'`
  if (word.startsWith('orlop.')) return `${name} belongs to the boot loader`
  if (/\s/.test(word)) return `${name} has a blank; list each argument by itself`
  return WORD.test(word) ? undefined : `${name} may have only letters, digits and _.,:=/@%+!*^~[]-`
}

/** `whyNoArguments` says why valid words cannot be used together; else undefined. */
export function whyNoArguments({ add, remove }: KernelArguments): string | undefined {
  if ([...add, ...remove].join(' ').length > KERNEL_ARGUMENTS_BYTES_MAX)
    return `the kernel arguments have more than ${KERNEL_ARGUMENTS_BYTES_MAX} characters`
  const both = add.find(word => remove.includes(word))
  return both === undefined ? undefined : `kernel argument '${both}' is both added and removed`
}

/** `applyArguments` changes a command line. Added words come last, since the last `console=` is the main one. */
export function applyArguments(words: readonly string[], { add, remove }: KernelArguments): string[] {
  return [...words.filter(word => !remove.includes(word) && !add.includes(word)), ...add]
}

/** `signedWords` returns the lines of `KERNEL_ARGUMENTS_FILE`: `+word` adds, and `-word` removes. */
export function signedWords({ add, remove }: KernelArguments): string[] {
  return [...add.map(word => `+${word}`), ...remove.map(word => `-${word}`)]
}

/** `parseArguments` reads such lines. It ignores empty ones and comments. @throws UserError */
export function parseArguments(lines: readonly string[], file: string): KernelArguments {
  const result: KernelArguments = { add: [], remove: [] }
  for (const [index, line] of lines.map(line => line.trim()).entries()) {
    if (line === '' || line.startsWith('#')) continue
    const why = /^[+-]/.test(line) ? whyNoArgument(line.slice(1)) : 'write +WORD to add, or -WORD to remove'
    if (why !== undefined) throw new UserError(`${file}:${index + 1}: ${why}`)
    result[line.startsWith('+') ? 'add' : 'remove'].push(line.slice(1))
  }
  const why = whyNoArguments(result)
  if (why !== undefined) throw new UserError(`${file}: ${why}`)
  return result
}
