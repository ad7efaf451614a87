import { programOf } from './scan.ts'
import { isCode, type Source } from './sources.ts'

const TABLE = 'daemons/lib/architecture.ts'
const PRODUCT = /^(build|daemons|update-engine)\/.*(?<!\.test)\.ts$/
const NAMES = /amd64|x86[_-]64|\bx64\b|arm64|aarch64|aa64|BOOTX64|ttyS0|ttyAMA0/i
const COMMENT = /^\s*(\/\/|\/?\*)/
/** The name of a package, the examples of `--help`, and two constants that releases exported. */
const INNOCENT = /amd64-microcode|--arch arm64|VERSION-arm64|^export const (MACHINE|FLAGS)_X86_64 /

/** `checkArchitectures` finds code that names an architecture by itself, and would be wrong on the other one. */
export function checkArchitectures(sources: readonly Source[]): string[] {
  return sources
    .filter(source => isCode(source) && PRODUCT.test(source.path) && source.path !== TABLE)
    .flatMap(({ path, text }) => {
      const program = programOf(text).split('\n')
      return text.split('\n').flatMap((line, at) => {
        const isSaid = !COMMENT.test(line) && !INNOCENT.test(line)
        const word = (isSaid ? NAMES.exec(line) : null) ?? /\bprocess\.arch\b/.exec(program[at]!)
        return word === null ? [] : [`${path}:${at + 1} spells ${word[0]}; take it from ${TABLE}`]
      })
    })
}
