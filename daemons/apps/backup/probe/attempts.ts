// The attempts to destroy one test object, and what their answers prove. Only a refusal counts as evidence of
// protection: any other failure leaves the question open.

import type { Protection } from '#lib/apps/backup/protection.ts'
import { UserError } from '#lib/errors.ts'
import { encoded } from './sign.ts'

export const PROBE_TEXT = 'Orlop tries to destroy this file, to learn whether its backups can be destroyed.\n'
const OTHER_TEXT = 'overwritten\n'
/** MinIO takes the time of a version from this header, and deletes all versions of an object for the other. */
const LONG_AGO = { 'x-minio-source-mtime': '2001-01-01T00:00:00Z' }
const ALL_VERSIONS = { 'x-minio-force-delete': 'true' }
const BAD_REQUEST = 400
const FORBIDDEN = 403
const NOT_IMPLEMENTED = 501

export type Finding = Omit<Protection, 'at'>

export interface Answer {
  status: number
  headers: Readonly<Record<string, string | string[] | undefined>>
  text: string
}

/** `Ask` sends a request about the test object. It has no path, so no attempt can reach a backup. */
export type Ask = (
  method: string,
  more?: { query?: string; headers?: Record<string, string>; body?: string },
) => Promise<Answer>

/** `tryS3` needs an object that does not exist yet. @throws UserError for an answer that proves nothing */
export async function tryS3(ask: Ask): Promise<Finding> {
  const version = versionOf(required('writing', await ask('PUT', { headers: LONG_AGO, body: PROBE_TEXT })))
  if (version === undefined) return await tryWithoutVersions(ask)
  const query = `versionId=${encoded(version)}`
  const isBackdated = /\b2001\b/.test(`${required('reading', await ask('HEAD')).headers['last-modified']}`)
  // No backup needs this right, so a login that has it is most likely the owner's, or has `s3:*`.
  const tags = await ask('GET', { query: 'tagging=' })
  const deletion = await ask('DELETE', { query })
  if (isDone(deletion)) return { kind: 'deletable', why: 'the login has deleted a version of a test object' }
  const overwriting = await ask('PUT', { query, body: OTHER_TEXT })
  // This is how restic deletes. It also lets the bucket's rule for old versions clear the test object away.
  const hiding = await ask('DELETE', { headers: ALL_VERSIONS })
  if (versionOf(overwriting) === version)
    return { kind: 'deletable', why: 'the login has overwritten a version of a test object' }
  if (isBackdated)
    return unknown(
      'the storage lets the login choose the time of a version, and so make old ones expire early',
    )
  if (!isDenied(deletion)) throw surprise('deleting a version of', deletion)
  if (isDone(tags))
    return unknown(
      "the login has more rights than backups need, and may be able to change the bucket's settings",
    )
  if (!isDenied(tags) && tags.status !== NOT_IMPLEMENTED) throw surprise('reading the tags of', tags)
  // Storage either refuses to write a version of the client's choice, or makes a new one.
  if (versionOf(overwriting) === undefined && !isDenied(overwriting) && overwriting.status !== BAD_REQUEST)
    throw surprise('overwriting a version of', overwriting)
  const why = 'the storage has refused to delete or overwrite a version of a test object'
  if (isDenied(hiding)) return { kind: 'protected', why, isAppendOnly: true }
  const marker = versionOf(hiding)
  if (marker === undefined || marker === version) throw surprise('deleting', hiding)
  // Object Lock refuses with the same words as a policy, but never holds a delete marker. Its time runs from the
  // writing of an object, and the newest backup needs packs of any age.
  const unmarking = await ask('DELETE', { query: `versionId=${encoded(marker)}` })
  if (isDone(unmarking))
    return unknown('the login may delete versions, and only a lock holds new ones for a time')
  if (!isDenied(unmarking)) throw surprise('deleting a version of', unmarking)
  return { kind: 'protected', why }
}

async function tryWithoutVersions(ask: Ask): Promise<Finding> {
  const [overwriting, deletion] = [await ask('PUT', { body: OTHER_TEXT }), await ask('DELETE')]
  return isDone(overwriting) || isDone(deletion)
    ? { kind: 'deletable', why: 'the bucket keeps no versions' }
    : unknown(
        'the bucket keeps no versions, and its refusal to delete a test object may hold only for a time',
      )
}

/** `tryRest` takes an object that may be there from the last time. @throws UserError likewise */
export async function tryRest(ask: Ask): Promise<Finding> {
  const isIntact = async (): Promise<boolean> => (await ask('GET')).text === PROBE_TEXT
  const writing = await ask('POST', { body: PROBE_TEXT })
  // With a wrong login everything is refused, so a refusal counts only for an object that can be read.
  if (!(await isIntact())) throw surprise('writing', writing)
  const deletion = await ask('DELETE')
  if (isDone(deletion))
    return { kind: 'deletable', why: 'the server has deleted a test file, so it lacks --append-only' }
  if (deletion.status !== FORBIDDEN) throw surprise('deleting', deletion)
  const overwriting = await ask('POST', { body: OTHER_TEXT })
  if (isDone(overwriting)) return { kind: 'deletable', why: 'the server has overwritten a test file' }
  if (overwriting.status !== FORBIDDEN || !(await isIntact())) throw surprise('overwriting', overwriting)
  return {
    kind: 'protected',
    why: 'the server has refused to delete or overwrite a test file',
    isAppendOnly: true,
  }
}

/** `fieldOf` reads one field of S3's XML about an error. */
export function fieldOf({ text }: Answer, name: 'Code' | 'Region'): string | undefined {
  return new RegExp(`<${name}>([\\w.-]{1,64})</`).exec(text)?.[1]
}

function unknown(why: string): Finding {
  return { kind: 'unknown', why }
}

function isDone({ status }: Answer): boolean {
  return status >= 200 && status < 300
}

/** A wrong signature or clock gets 403 too. */
function isDenied(answer: Answer): boolean {
  return answer.status === FORBIDDEN && fieldOf(answer, 'Code') === 'AccessDenied'
}

/** A bucket whose versioning is suspended calls each new version `null`. */
function versionOf(answer: Answer): string | undefined {
  const version = answer.headers['x-amz-version-id']
  return isDone(answer) && typeof version === 'string' && !['', 'null'].includes(version)
    ? version
    : undefined
}

function required(doing: string, answer: Answer): Answer {
  if (isDone(answer)) return answer
  throw surprise(doing, answer)
}

function surprise(doing: string, answer: Answer): UserError {
  const said = [answer.status, fieldOf(answer, 'Code') ?? []].flat().join(' ')
  return new UserError(`${doing} a test object got the unexpected answer ${said}`)
}
