import { printable } from '../printable.ts'
import { decodeText } from '../text/decode.ts'
import { nearest } from '../text/nearest.ts'
import { AGENT_KEYS, isSecret, LOCKSMITH_KEYS, requirementOf } from './keys.ts'
import { type Assignment, readLines } from './lines.ts'

export interface ConfFile {
  path: string
  text: string
  /** Problems of the file as a whole. */
  warnings?: readonly string[]
}

export interface ConfEntry {
  value: string
  path: string
  line: number
  /** The message for an invalid value, without its place. */
  problem: string | undefined
}

export interface UpdateConf {
  entries: ReadonlyMap<string, ConfEntry>
  /** One line for each line that was ignored, is invalid, or may have been meant otherwise. */
  warnings: string[]
}

const KEYS: readonly string[] = [...AGENT_KEYS, ...LOCKSMITH_KEYS]
const FREE_TEXT: readonly string[] = ['MACHINE_ALIAS', 'DOWNLOAD_USER']
const WARNINGS_MAX = 20
const SHOWN_MAX = 200

/** Decodes a file. Invalid bytes only cause a warning, since they are usually in a comment. */
export function decodeConf(bytes: Uint8Array, path: string): ConfFile {
  const decoded = decodeText(bytes)
  if ('text' in decoded) return { path, text: decoded.text }
  const warnings = [`${path}: line ${decoded.line}: ${decoded.problem}`]
  return { path, text: new TextDecoder().decode(bytes), warnings }
}

/** Reads the settings. Each comes from the first file that has it, and there from its last line. */
export function readConf(files: readonly ConfFile[]): UpdateConf {
  const entries = new Map<string, ConfEntry>()
  const warnings: string[] = []
  let count = 0
  const warn = (text: string): void => {
    if (++count <= WARNINGS_MAX) warnings.push(printable(text))
  }
  for (const { path, text, warnings = [] } of files.toReversed()) {
    for (const warning of warnings) warn(warning)
    for (const one of readLines(text)) {
      const say = (what: string): void => warn(`${path}: line ${one.line}: ${what}`)
      if (one.key === undefined) say('ignored: expected KEY=VALUE')
      else if (KEYS.includes(one.key)) take(one, path, entries, say)
      else say(`ignored: unknown key ${one.key.slice(0, SHOWN_MAX)}${suggestion(one.key)}`)
    }
  }
  const password = entries.get('DOWNLOAD_PASSWORD')
  if (password?.value && !entries.get('DOWNLOAD_USER')?.value)
    warn(`${password.path}: line ${password.line}: ignored: DOWNLOAD_PASSWORD needs DOWNLOAD_USER`)
  if (count > WARNINGS_MAX) warnings.push(`and ${count - WARNINGS_MAX} more warnings`)
  return { entries, warnings }
}

function take(
  { key, value, line, isLoose, doubt, hasTightComment }: Assignment,
  path: string,
  entries: Map<string, ConfEntry>,
  say: (what: string) => void,
): void {
  const requirement = requirementOf(key, value)
  const shown = key === 'MIRROR' || key === 'SERVER' ? withoutLogins(value) : value
  const problem = requirement && `${key} must be ${requirement}, not '${shown.slice(0, SHOWN_MAX)}'`
  // Earlier releases ignored such a line, so its invalid value must not stop a machine's updates now.
  if (isLoose && problem !== undefined) {
    say(`ignored: ${problem}`)
    return
  }
  const before = entries.get(key)
  entries.set(key, { value, path, line, problem })
  if (problem !== undefined) say(problem)
  if (isLoose) say(`taken as ${key}; write ${key}=VALUE, so that shells read it too`)
  if (doubt !== undefined) say(`${key} ${doubt}`)
  if (hasTightComment && (isSecret(key) || FREE_TEXT.includes(key)))
    say(`${key} ends before the #; put it in quotes if the rest belongs to it`)
  if (before?.path === path) say(`${key} is repeated, and replaces line ${before.line}`)
  else if (value === '' && before === undefined) say(`${key} is empty, and has no effect`)
}

/** An invalid address may still hold a password or a signature, and every user can read the status. */
function withoutLogins(addresses: string): string {
  return addresses.replace(/(\/\/|^(?![^@]*\/\/))[^@]*@/g, '$1').replace(/\?[^\s,]*/g, '')
}

function suggestion(key: string): string {
  const meant = nearest(key, KEYS)
  return meant === undefined ? '' : `; did you mean ${meant}?`
}
