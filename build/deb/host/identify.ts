import { type Key, readKeys } from 'openpgp'
import { describeFailure, UserError } from '#lib/errors.ts'
import { readBounded } from '#lib/host/text.ts'
import { isSignedFor } from './release.ts'
import { NotFoundError, type Transport } from './transport.ts'

/** The result of asking a server. `problem` completes a sentence that begins with its URL. */
export type Identity = { kind: 'debian' } | { kind: 'lacking' | 'foreign' | 'unreachable'; problem: string }

export interface Asking {
  keys: Key[]
  transport: Transport
  signal?: AbortSignal | undefined
}

/** Finds out with one request whether Debian's keys have signed a suite at a base URL. */
export async function identify(base: string, suite: string, asking: Asking): Promise<Identity> {
  const path = `dists/${suite}/InRelease`
  let text: string
  try {
    text = (await asking.transport.read(`${base}/${path}`, asking.signal)).toString('utf8')
  } catch (error) {
    asking.signal?.throwIfAborted()
    if (error instanceof NotFoundError) return { kind: 'lacking', problem: `has no ${path}` }
    if (!(error instanceof UserError)) throw error
    const cause = error.cause instanceof Error ? error.cause.message : describeFailure(error)!
    return { kind: 'unreachable', problem: `cannot be read: ${cause.replace(`${base}/${path}: `, '')}` }
  }
  if (await isSignedFor(text, suite, asking.keys)) return { kind: 'debian' }
  return { kind: 'foreign', problem: `has a ${path} that no key in image/keys has signed` }
}

/**
 * Whether the Signed-By of an apt source admits one of these keys. If it does not, the source is a vendor's, and
 * needs no request. The value is a key, or a list of key files and fingerprints.
 */
export async function admitsKey(signedBy: string, keys: readonly Key[]): Promise<boolean> {
  const trusted = new Set(keys.flatMap(key => key.getKeys().map(part => part.getFingerprint())))
  const fingerprints = async (bytes: Buffer): Promise<string[]> => {
    const text = bytes.toString('latin1')
    const found = text.includes('-----BEGIN PGP')
      ? readKeys({ armoredKeys: text.replace(/^[ \t]*\.?[ \t]*$|^[ \t]+/gm, '') })
      : readKeys({ binaryKeys: bytes })
    return (await found).map(key => key.getFingerprint())
  }
  const read = (word: string): Promise<string[]> =>
    word.startsWith('/')
      ? readBounded(word).then(fingerprints)
      : Promise.resolve([word.replace(/!$/, '').toLowerCase()])
  const lists = signedBy.includes('-----BEGIN PGP')
    ? [fingerprints(Buffer.from(signedBy))]
    : signedBy.split(/[\s,]+/).map(read)
  // A key that cannot be read is useless to apt either.
  const named = await Promise.all(lists.map(list => list.catch(() => [])))
  return named.flat().some(fingerprint => trusted.has(fingerprint))
}
