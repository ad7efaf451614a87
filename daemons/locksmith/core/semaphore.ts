import { goJson } from '#lib/cli/quote.ts'
import { UserError } from '#lib/errors.ts'
import { isObject, jsonIn } from '#lib/object.ts'

/**
 * `Semaphore` is the value of the reboot lock in etcd. It limits how many machines may be down at once. Every locksmith
 * implementation reads and writes it, so its format is kept byte for byte.
 */
export interface Semaphore {
  /** Places that are left: `max` less the holders; below 0 after `max` was lowered under them. */
  semaphore: number
  max: number
  /** IDs of machines, sorted; null until the first one came. */
  holders: readonly string[] | null
}

/** `LockError` says why a machine did not get the lock, or cannot give it back: in the words that scripts look for. */
export class LockError extends UserError {
  readonly reason: 'none left' | 'is holder' | 'is no holder'

  constructor(reason: LockError['reason'], message: string) {
    super(message)
    this.name = 'LockError'
    this.reason = reason
  }
}

export const NEW_SEMAPHORE: Semaphore = { semaphore: 1, max: 1, holders: null }

/** The value as it is written. */
export function encodeSemaphore({ semaphore, max, holders }: Semaphore): string {
  return goJson({ semaphore, max, holders })
}

/**
 * `decodeSemaphore` parses the value. Missing fields count as 0 and no holders.
 *
 * @param key the value's key, for the error message
 * @throws UserError if the value is not a semaphore
 */
export function decodeSemaphore(text: string, key: string): Semaphore {
  const wrong = (): UserError =>
    new UserError(
      `${key} is not a valid reboot lock: ${JSON.stringify(text.slice(0, 80))}`,
      `remove it with "etcdctl rm ${key}", and it is recreated`,
    )
  const value = jsonIn(text)
  if (!isObject(value)) throw wrong()
  const { semaphore = 0, max = 0, holders = null } = value as Partial<Record<keyof Semaphore, unknown>>
  if (!Number.isInteger(semaphore) || !Number.isInteger(max)) throw wrong()
  if (holders !== null && !isTexts(holders)) throw wrong()
  return { semaphore: semaphore as number, max: max as number, holders }
}

/** `isHolder` tells whether a machine has the lock. */
export function isHolder({ holders }: Semaphore, id: string): boolean {
  return holders?.includes(id) ?? false
}

/** Gives a machine the lock. @throws LockError if no place is left (checked first), or it already holds the lock */
export function lock(state: Semaphore, id: string): Semaphore {
  const { semaphore, max, holders } = state
  if (semaphore <= 0) throw new LockError('none left', `semaphore is at ${semaphore}`)
  if (isHolder(state, id)) throw new LockError('is holder', 'holder exists')
  return { semaphore: semaphore - 1, max, holders: [...(holders ?? []), id].sort(byBytes) }
}

/** Takes the lock from a machine. @throws LockError when it does not have it */
export function unlock(state: Semaphore, id: string): Semaphore {
  const { semaphore, max, holders } = state
  if (!isHolder(state, id)) throw new LockError('is no holder', 'holder does not exist')
  return { semaphore: semaphore + 1, max, holders: holders!.filter(holder => holder !== id) }
}

/** Changes how many machines may have it at once; those that have it keep it. */
export function setMax({ semaphore, max, holders }: Semaphore, wanted: number): Semaphore {
  return { semaphore: semaphore + wanted - max, max: wanted, holders }
}

function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(item => typeof item === 'string')
}

/** `byBytes` sorts in byte order, because the original finds holders by binary search in that order. */
function byBytes(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b))
}
