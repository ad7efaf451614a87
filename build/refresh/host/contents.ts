// contents.json lies beside a release's document. Machines do not read it: the next release is compared with it.

import { join } from 'node:path'
import { type Arch, DEFAULT_ARCH, forArch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { decodeEnvelope, encodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import { archOf, parseLock } from '../../deb/lock.ts'
import { isSigned } from '../../release/host/folder.ts'
import type { Keyring } from '../../release/host/keyring.ts'
import { type Signer, signEnvelope } from '../../release/signing.ts'
import type { Contents } from '../compare.ts'

export const CONTENTS_FILE = 'contents.json'
const CONTENTS_TYPE = 'application/vnd.orlop.contents+json'
const FORMAT = 1

/** `contentsFiles` returns the file by its name. It is signed, or a web server could hold fixes back by changing it. */
export function contentsFiles(
  version: string,
  contents: Contents,
  signers: readonly Signer[],
): Record<string, Uint8Array> {
  const payload = Buffer.from(JSON.stringify({ format: FORMAT, version, ...contents }))
  const bytes = Buffer.from(encodeEnvelope(signEnvelope({ payloadType: CONTENTS_TYPE, payload }, signers)))
  // It is decoded once, so that no release is made which the next run cannot read.
  decodeEnvelope(bytes, CONTENTS_FILE)
  return { [CONTENTS_FILE]: bytes }
}

/** `readContents` returns undefined for a release that was made without the file. @throws UserError */
export async function readContents(
  out: string,
  version: string,
  keyring: Keyring,
  arch: Arch = DEFAULT_ARCH,
): Promise<Contents | undefined> {
  const file = join(out, releaseFolder(version, arch), CONTENTS_FILE)
  const bytes = await readIfThere(file)
  if (bytes === undefined) return undefined
  const envelope = decodeEnvelope(bytes, file)
  const isOwn = keyring.roots.some(({ root }) => isSigned(envelope, root.roles.release))
  if (envelope.payloadType !== CONTENTS_TYPE || !isOwn)
    throw new UserError(`${file} is not signed by any of your release keys`, 'restore it, or delete it')
  const { format, version: its, lock, shipped, node } = JSON.parse(Buffer.from(envelope.payload).toString())
  if (format !== FORMAT) throw new UserError(`${file} has format ${format}`, 'use a newer Orlop')
  if (its !== version || archOf(lock) !== arch)
    throw new UserError(
      `${file} belongs to release ${its}${forArch(archOf(lock))}`,
      'restore it, or delete it',
    )
  return { lock: parseLock(JSON.stringify(lock), file), shipped, node }
}
