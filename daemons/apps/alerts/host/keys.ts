import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { isOvertaken } from '../../store/changes.ts'

const REQUEST_MS_MAX = 20_000

export interface Stored {
  /** `''` and 0 for a key that does not exist. */
  text: string
  index: number
}

/** `readKey` reads by quorum. */
export async function readKey(keys: KeyStore, key: string): Promise<Stored> {
  try {
    const { node } = await keys.get(key, { quorum: true }, AbortSignal.timeout(REQUEST_MS_MAX))
    return { text: node.value, index: node.modifiedIndex }
  } catch (error) {
    if (hasCode(error, ErrorCode.keyNotFound)) return { text: '', index: 0 }
    throw error
  }
}

/** `replaceKey` writes only a text that differs. It returns undefined if somebody else has written since `old`. */
export async function replaceKey(
  keys: KeyStore,
  key: string,
  old: Stored,
  text: string,
): Promise<Stored | undefined> {
  if (text === old.text) return old
  const condition = old.index === 0 ? { prevExist: false } : { prevIndex: old.index }
  try {
    const { node } = await keys.set(key, text, condition, AbortSignal.timeout(REQUEST_MS_MAX))
    return { text, index: node.modifiedIndex }
  } catch (error) {
    if (isOvertaken(error)) return undefined
    throw error
  }
}
