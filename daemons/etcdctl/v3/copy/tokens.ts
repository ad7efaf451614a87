import type { Entry, Name } from './entry.ts'
import type { Plan } from './plan.ts'

/** A discovery token is a directory that is named by hex digits or a UUID. */
const TOKEN = /^.*\/[0-9a-f-]{32,}\//i
/** A directory with more keys is not a token. */
const TOKEN_KEYS_MAX = 128

/** `tokenOf` returns the directory that may be the token of a name, with its slash. */
export function tokenOf(name: Name): Name | undefined {
  return TOKEN.exec(name)?.[0]
}

/** `inWriteOrder` passes entries on, and keeps discovery tokens usable. */
export async function* inWriteOrder(plan: Plan, entries: AsyncIterable<Entry>): AsyncGenerator<Entry> {
  let token: Name | undefined
  let held: Entry[] = []
  for await (const entry of entries) {
    const next = tokenOf(entry.name)
    if (next !== token) {
      yield* arranged(plan, token, held)
      held = []
      token = next
    }
    if (token === undefined || held.length > TOKEN_KEYS_MAX) yield entry
    else if (held.push(entry) > TOKEN_KEYS_MAX) yield* held
  }
  yield* arranged(plan, token, held)
}

function arranged({ from, to, prefix }: Plan, token: Name | undefined, held: Entry[]): Entry[] {
  // These have been passed on already.
  if (held.length > TOKEN_KEYS_MAX) return []
  const size = held.find(({ name }) => name === `${token}_config/size`)
  if (token === undefined || size === undefined) return held
  const directories = held.filter(({ name }) => name.endsWith('/'))
  // In v3 the size carries the token's TTL, and in v2 the directory.
  const isOneLife = size.life !== undefined && held.every(({ life }) => life?.id === size.life?.id)
  if (from === 3 && to === 2 && isOneLife && token.startsWith(prefix) && held[0]!.name !== token)
    directories.unshift({ ...size, name: token, value: new Uint8Array() })
  // The first members to register found the cluster, so each needs a revision of its own, in the old order.
  const files = held.filter(({ name }) => !name.endsWith('/')).sort((a, b) => a.created - b.created)
  return [...directories, ...files.map(entry => ({ ...entry, goesAlone: true }))]
}
