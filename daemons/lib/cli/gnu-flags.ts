import { FlagError, type FlagSpec, Flags } from './flags.ts'
import { quote } from './quote.ts'

export interface GnuLine {
  flags: Flags
  /** The words that are not flags, without `--`. */
  words: string[]
  /** The number of `words` before `--`; undefined without one. */
  dashAt: number | undefined
}

/**
 * `parseGnuFlags` reads flags in the syntax of Go's pflag package, with its error texts: `--name x`, `--name=x`, and
 * letters as in `-lw json` or `-wjson`. Flags may stand anywhere before `--`.
 *
 * @param lists string flags whose values are joined by commas when they are given again
 * @throws FlagError at the first word that breaks the syntax
 */
export function parseGnuFlags(
  specs: readonly FlagSpec[],
  line: readonly string[],
  lists: readonly string[] = [],
): GnuLine {
  const flags = new Flags(specs)
  const words: string[] = []
  const values = new Map<FlagSpec, string>()
  const set = (spec: FlagSpec, text: string): void => {
    if (!lists.includes(spec.names[0])) setFlag(flags, spec, text)
    else values.set(spec, values.has(spec) ? `${values.get(spec)},${text}` : text)
  }
  const rest = [...line]
  let dashAt: number | undefined
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === '--') {
      dashAt = words.length
      words.push(...rest.splice(0))
    } else if (word.startsWith('--')) set(...readLong(flags, word, rest))
    else if (word.length < 2 || !word.startsWith('-')) words.push(word)
    else for (const pair of readLetters(flags, word.slice(1), rest)) set(...pair)
  }
  for (const [spec, text] of values) setFlag(flags, spec, text)
  return { flags, words, dashAt }
}

function readLong(flags: Flags, word: string, rest: string[]): [FlagSpec, string] {
  const [, name, value] = /^--([^-=][^=]*)(?:=(.*))?$/s.exec(word) ?? []
  if (name === undefined) throw new FlagError(`bad flag syntax: ${word}`)
  const spec = name.length > 1 ? flags.find(name) : undefined
  if (spec === undefined) throw new FlagError(`unknown flag: --${name}`)
  const text = value ?? (spec.type === 'bool' ? 'true' : rest.shift())
  if (text === undefined) throw new FlagError(`flag needs an argument: ${word}`)
  return [spec, text]
}

function* readLetters(flags: Flags, letters: string, rest: string[]): Generator<[FlagSpec, string]> {
  for (let left = letters; left !== ''; left = left.slice(1)) {
    const spec = flags.find(left[0]!)
    if (spec === undefined) throw new FlagError(`unknown shorthand flag: '${left[0]}' in -${left}`)
    if (spec.type === 'bool' && left[1] !== '=') {
      yield [spec, 'true']
      continue
    }
    const text = left.length > 1 ? left.slice(left[1] === '=' ? 2 : 1) : rest.shift()
    if (text === undefined) throw new FlagError(`flag needs an argument: '${left}' in -${left}`)
    yield [spec, text]
    return
  }
}

function setFlag(flags: Flags, { names: [name, letter], type }: FlagSpec, text: string): void {
  try {
    flags.set(name, text)
  } catch (error) {
    if (!(error instanceof FlagError)) throw error
    const parser = type === 'bool' ? 'ParseBool' : type === 'uint' ? 'ParseUint' : 'ParseInt'
    const fault = error.message.endsWith('out of range') ? 'value out of range' : 'invalid syntax'
    const why =
      type === 'duration'
        ? `time: invalid duration ${quote(text)}`
        : `strconv.${parser}: parsing ${quote(text)}: ${fault}`
    const flag = letter === undefined ? `--${name}` : `-${letter}, --${name}`
    throw new FlagError(`invalid argument ${quote(text)} for "${flag}" flag: ${why}`)
  }
}
