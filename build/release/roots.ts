import { UserError } from '#lib/errors.ts'
import { decodeEnvelope, keyIdOf, publicKeyOf } from '../../update-engine/release/envelope.ts'
import { Fields } from '../../update-engine/release/fields.ts'
import { parseStrict } from '../../update-engine/release/json.ts'
import { ROLE_NAMES, type RoleName, type RootText } from '../../update-engine/release/root.ts'
import { KEY_NAME } from './keyfile.ts'

/** The number of characters of an id that are shown and must be typed. */
const ID_LETTERS_MIN = 8

export interface NamedKey {
  role: RoleName
  name: string
  spki: string
}

export interface RootChange {
  add?: readonly NamedKey[]
  /** Names or ids of keys. */
  remove?: readonly string[]
  /** The number of root keys that must sign a new root. */
  threshold?: number | undefined
  expires: string
}

/** The first root document of an operator. */
export function firstRootText(
  keys: readonly NamedKey[],
  { threshold, expires, isForDevelopment }: { threshold: number; expires: string; isForDevelopment: boolean },
): RootText {
  const nobody = () => ({ keyids: [], threshold: 1 })
  const nothing: RootText = {
    type: 'root',
    version: 0,
    expires,
    keys: {},
    roles: { root: nobody(), release: nobody(), channel: nobody() },
    ...(isForDevelopment ? { development: true as const } : {}),
  }
  return changeRoot(nothing, { add: keys, threshold, expires })
}

/** `chainOf` returns the version of the first root in this one's chain. It verifies nothing. @throws UserError */
export function chainOf(envelope: Uint8Array, what: string): number {
  const fields = new Fields(parseStrict(decodeEnvelope(envelope, what).payload, what), what)
  return fields.has('first') ? fields.integer('first', 1) : 1
}

/**
 * The root after `before`.
 *
 * @throws UserError when a role would be left without enough keys
 */
export function changeRoot(before: RootText, change: RootChange): RootText {
  const removed = new Set((change.remove ?? []).map(word => findKey(before, word)))
  const keys = Object.fromEntries(Object.entries(before.keys).filter(([id]) => !removed.has(id)))
  const roles = structuredClone(before.roles)
  for (const role of Object.values(roles)) role.keyids = role.keyids.filter(id => !removed.has(id))
  for (const { role, name, spki } of change.add ?? []) {
    const id = keyIdOf(publicKeyOf(spki, `key ${name}`))
    keys[id] = { alg: 'ed25519', spki, name }
    roles[role].keyids.push(id)
  }
  if (change.threshold !== undefined) roles.root.threshold = change.threshold
  for (const role of ROLE_NAMES) {
    const { keyids, threshold } = roles[role]
    if (keyids.length >= threshold) continue
    const hint =
      role === 'root'
        ? 'add keys first, or lower --threshold'
        : `replace it with \`npm run orlop -- keys rotate ${role}\``
    throw new UserError(
      `${keyids.length} keys would be left for ${role}, and ${threshold} have to sign`,
      hint,
    )
  }
  return { ...before, version: before.version + 1, expires: change.expires, keys, roles }
}

/** Lists the differences between two roots, which a signer must see before signing. */
export function describeChange(before: RootText, after: RootText): string[] {
  const lines: string[] = []
  for (const role of ROLE_NAMES) {
    const [was, is] = [before.roles[role], after.roles[role]]
    const named = (text: RootText, ids: string[]) => ids.map(id => describeKey(text, id)).join(', ')
    const added = is.keyids.filter(id => !was.keyids.includes(id))
    const removed = was.keyids.filter(id => !is.keyids.includes(id))
    if (added.length > 0) lines.push(`${named(after, added)} may sign for ${role}`)
    if (removed.length > 0) lines.push(`${named(before, removed)} may not sign for ${role} any more`)
    if (is.threshold !== was.threshold)
      lines.push(`${is.threshold} have to sign for ${role}, not ${was.threshold}`)
  }
  return [...lines, `it is valid until ${after.expires.slice(0, 10)}`]
}

/** The id is shown because it identifies the key. The name is only a label that anyone could have written. */
function describeKey({ keys }: RootText, id: string): string {
  const name = keys[id]?.name ?? ''
  return `${KEY_NAME.test(name) ? name : 'a key'} (${id.slice(0, ID_LETTERS_MIN)})`
}

/** The id of a key that is called by its name, by its id or by the beginning of that. @throws UserError */
export function findKey({ keys }: RootText, word: string): string {
  const found = Object.entries(keys).filter(([id, { name }]) => name === word || isBeginning(word, id))
  if (found.length === 1) return found[0]![0]
  const names = Object.entries(keys).map(([id, { name }]) => name ?? id.slice(0, 8))
  throw new UserError(
    `${found.length === 0 ? 'no key' : 'more than one key'} is called ${word}`,
    `there are ${names.join(', ')}`,
  )
}

/** A name that no key has: `release-3` after `release-2`. */
export function nextName(role: RoleName, taken: Iterable<string>): string {
  let highest = 0
  for (const name of taken) {
    const number = Number(new RegExp(`^${role}-(\\d{1,6})$`).exec(name)?.[1] ?? 0)
    highest = Math.max(highest, number)
  }
  return `${role}-${highest + 1}`
}

function isBeginning(word: string, id: string): boolean {
  return word.length >= ID_LETTERS_MIN && id.startsWith(word)
}
