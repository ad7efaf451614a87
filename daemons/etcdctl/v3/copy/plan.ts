import { encodeForm } from '#lib/etcd/url.ts'
import { type Api, type Entry, isDirectory, isUtf8, keyOf, type Name, requestBytes, shown } from './entry.ts'

/** A `Plan` says which keys a copy takes. `etcdctl help copy` and docs/etcdctl.md, "Copying keys", have the rules. */
export interface Plan {
  from: Api
  to: Api
  /** `prefix` without its slash, which may be a key. Undefined from v3 to v3, and for the root. */
  path: Name | undefined
  /** All other names begin with this. */
  prefix: Name
  /** fleet's directory, with its slash. */
  fleet: Name
  /** The destination's `--max-request-bytes`, if it is v3. */
  requestBytesMax: number
}

/** `scopeOf` reads `--prefix`. Where v2 takes part it is a path, so that `/a` does not take `/ab`. */
export function scopeOf(from: Api, to: Api, given: Name): Pick<Plan, 'path' | 'prefix'> {
  // Keys of v3 without a slash are read too, so that they are refused and not passed over.
  if (from === 3 && (to === 3 || given === '')) return { path: undefined, prefix: given }
  const prefix = directoryOf(given)
  return { path: prefix.slice(0, -1) || undefined, prefix }
}

/** `directoryOf` returns a path with one slash at each end and between its parts. */
export function directoryOf(path: Name): Name {
  return `/${path}/`.replaceAll(/\/+/g, '/')
}

/** `implied` is a directory that needs no key, and `fleet` a key that fleet's machines recreate. */
export type Fate = 'copied' | 'implied' | 'fleet'

/** `fateOf` decides whether an entry of the source travels. */
export function fateOf({ from, to, fleet }: Plan, entry: Entry): Fate {
  if (from === to) return 'copied'
  const isFleets = entry.name.startsWith(fleet)
  if (from === 2 && isDirectory(entry)) {
    // Without `job/`, fleet would take the end of its last unit for a wiped store. Its other directories become
    // empty as their keys expire, which must not look like a change.
    const isNeeded = isFleets ? entry.name === `${fleet}job/` : !entry.isFilled
    return isNeeded ? 'copied' : 'implied'
  }
  return isFleets && entry.life !== undefined ? 'fleet' : 'copied'
}

/** Room for the rest of a transaction with one put, and for the server's own header. */
const REQUEST_OVERHEAD_BYTES = 256
const V2_FORM_BYTES_MAX = 10 * 1024 * 1024 - REQUEST_OVERHEAD_BYTES
/** Even with each byte escaped, this fits a request line of 256 KiB. */
const V2_KEY_BYTES_MAX = 64 * 1024

/** An `Inspector` finds the entries that the destination cannot hold. It must get them in the order of their names. */
export class Inspector {
  readonly #plan: Plan
  /** The earlier entries whose names begin the latest name. */
  readonly #above: Pick<Entry, 'name' | 'life'>[] = []

  constructor(plan: Plan) {
    this.#plan = plan
  }

  /** `objection` names the entry and says what is wrong with it, or returns undefined. */
  objection(entry: Entry): string | undefined {
    const { from, to, requestBytesMax } = this.#plan
    if (to === 3) {
      const fits = requestBytes(entry) + REQUEST_OVERHEAD_BYTES <= requestBytesMax
      return fits ? undefined : `${shown(entry.name)} is larger than --max-request-bytes`
    }
    if (from === 2) return undefined
    const clash = this.#clash(entry)
    const flaw = flawInV2(entry)
    return flaw === undefined ? clash : `${shown(entry.name)} ${flaw}`
  }

  #clash({ name, life }: Entry): string | undefined {
    const above = this.#above
    while (above.length > 0 && !name.startsWith(above.at(-1)!.name)) above.pop()
    const file = above.find(one => !one.name.endsWith('/') && name[one.name.length] === '/')
    const mortal = above.find(one => one.name.endsWith('/') && one.life && one.life.id !== life?.id)
    // A file is named once, however many keys lie below it.
    if (file !== undefined) above.splice(above.indexOf(file), 1)
    above.push({ name, life })
    if (file !== undefined) return `${shown(file.name)} is both a key and a directory`
    return mortal && `${shown(name)} would expire with ${shown(mortal.name)}, whose lease it does not have`
  }
}

function flawInV2(entry: Entry): string | undefined {
  const { name, value } = entry
  if (!name.startsWith('/')) return 'has no leading slash'
  if (!isUtf8(keyOf(name))) return 'has a name that is not UTF-8'
  if (name === '/' || /\/\/|\/\.\.?(\/|$)/.test(name)) return 'has an empty part, "." or ".." in its path'
  if (name.length > V2_KEY_BYTES_MAX) return 'has too long a name'
  if (isDirectory(entry) && value.length > 0) return 'ends in a slash and has a value'
  if (!isUtf8(value)) return 'has a value that is not UTF-8'
  const mayBeLarge = 3 * value.length > V2_FORM_BYTES_MAX
  if (mayBeLarge && encodeForm({ value: Buffer.from(value).toString() }).length > V2_FORM_BYTES_MAX)
    return 'has too large a value'
  return undefined
}
