import { type Key, readCleartextMessage, verify } from 'openpgp'
import { UserError } from '#lib/errors.ts'
import { readKeyFolder, readOwnKeys } from '../../deb/host/keys.ts'
import { MIRROR_HINT } from '../layout.ts'

/** Node's keys lie apart from Debian's, so that neither project can sign for the other. */
const KEYS = 'image/keys/node'
const KEY_HINT = `if github.com/nodejs/release-keys has it, save it as ${KEYS}/NAME.asc in your folder (for a cluster, then run \`orlop cluster apply\`), or upgrade Orlop`

/**
 * Returns the signed text of a clearsigned file, if one of Node's release keys has signed it.
 *
 * @param name how to call the file in messages
 * @param now seconds since the epoch
 * @param folder the user's own, whose keys count beside Orlop's
 * @throws UserError
 */
export async function verifiedSums(
  root: string,
  signed: string,
  name: string,
  now: number,
  folder?: string,
): Promise<string> {
  // The first copy of a key decides, so the user's cannot undo a revocation that came with Orlop.
  const all = [...(await readKeyFolder(root, KEYS)), ...(await readOwnKeys(root, KEYS, folder))]
  const keys = all.map(withoutExpiry)
  try {
    const message = await readCleartextMessage({ cleartextMessage: signed })
    const signers = message.getSigningKeyIDs()
    if (signers.length > 0 && !signers.some(id => keys.some(key => key.getKeys(id).length > 0)))
      throw new UserError(
        `${name}: is signed by the key ${signers[0]!.toHex().toUpperCase()}, which is not in ${KEYS}`,
        KEY_HINT,
      )
    const { signatures, data } = await verify({ message, verificationKeys: keys, date: new Date(now * 1000) })
    await Promise.any(signatures.map(({ verified }) => verified))
    return data
  } catch (error) {
    if (error instanceof UserError) throw error
    const cause: Error = error instanceof AggregateError ? (error.errors[0] ?? error) : error
    const hint = cause.message.includes('in the future') ? "check the host's clock" : MIRROR_HINT
    throw new UserError(`${name}: invalid signature: ${cause.message}`, hint)
  }
}

/**
 * Releasers extend their keys every year or two, and our copies cannot follow, so expiry would stop the fixes of a
 * cluster that is left alone. It would stop no thief, who can backdate a signature. The Node project's own instructions
 * use gpgv, which ignores it too. Without a date openpgp still refuses a revoked key, and a subkey that may not sign.
 */
function withoutExpiry(key: Key): Key {
  const getSigningKey = key.getSigningKey.bind(key)
  key.getSigningKey = id => getSigningKey(id, null)
  return key
}
