// docs/protocols/apps-rollout.md, "Keys"

import { createHash } from 'node:crypto'
import { gunzipSync, gzipSync } from 'node:zlib'
import type { Head, Phase } from '#lib/apps/head.ts'
import { whyNoPage } from '#lib/apps/ingress/maintenance.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { UserError } from '#lib/errors.ts'
import { isObject, jsonIn } from '#lib/object.ts'

const FORMAT = 1
/** A head has this format during a restore or a move. An older leader would start the services on empty data. */
const TRANSFER_FORMAT = 2
/** A part stays well below the 1.5 MiB that etcd takes in one request. */
const PART_LENGTH_MAX = 512 << 10
const PARTS_MAX = 32
const REVISION_BYTES_MAX = 64 << 20
const REVISIONS_KEPT = 5
const PHASES: readonly Phase[] = [
  'preparing',
  'rolling',
  'watching',
  'returning',
  'running',
  'failed',
  'removing',
  'removed',
]
const STEPS = ['copy', 'unpack', 'save', 'swap']
/** `NUMBER-HASH-PARTS`. With the hash in the key, two clients that deploy at once cannot overwrite each other. */
const ID = /^([1-9]\d*)-([0-9a-f]{32})-([1-9]\d?)$/

/** `encodeHead` writes a head with the IDs of the revisions that it keeps: the last five, those in use, and a person's last. */
export function encodeHead(head: Head, ids: readonly string[]): { text: string; kept: string[] } {
  const used = [head.target, head.good, head.before, head.byHand]
  const isKept = (id: string): boolean =>
    used.includes(numberOf(id)) || numberOf(id) > head.last - REVISIONS_KEPT
  const kept = head.phase === 'removed' ? [] : ids.filter(isKept)
  const format = head.transfer === undefined ? FORMAT : TRANSFER_FORMAT
  return { text: JSON.stringify({ format, ...head, kept }), kept }
}

/** `decodeHead` reverses `encodeHead`. @throws UserError */
export function decodeHead(text: string): { head: Head; kept: string[] } {
  const { format, kept, ...head } = parse(text, 'head') as Head & { format: unknown; kept: string[] }
  if (format !== TRANSFER_FORMAT || head.transfer === undefined) checkFormat(format, 'head')
  const texts = (list: unknown): boolean =>
    Array.isArray(list) && list.every(item => typeof item === 'string')
  const isValid =
    PHASES.includes(head.phase) &&
    [head.target, head.good, head.before, head.last, head.generation ?? 0].every(Number.isSafeInteger) &&
    (head.transfer === undefined || (STEPS.includes(head.transfer?.step) && head.newHome !== undefined)) &&
    [head.touched, head.jobsDone, head.made, head.dataPaths, head.done ?? [], kept].every(texts) &&
    (head.mounts === undefined ||
      (Array.isArray(head.mounts) &&
        head.mounts.every(one => texts([one?.service, one?.target, one?.key])))) &&
    kept.every(id => ID.test(id)) &&
    [head.home, head.newHome].every(home => home === undefined || /^\w+$/.test(home?.id))
  if (!isValid) throw damaged('head')
  // The notes only inform, so damaged ones must not make an app unreadable.
  const { notes } = head.work ?? {}
  if (!Array.isArray(notes) || !notes.every(note => Number.isSafeInteger(note?.minutes))) delete head.work
  // Nor must a damaged page. The app then stays closed, with the proxy's own.
  if (head.maintenance !== undefined) {
    const { since, by, page } = head.maintenance ?? {}
    const isGood = typeof page === 'string' && whyNoPage(page) === undefined
    head.maintenance = {
      since: Number(since) || 0,
      by: typeof by === 'string' ? by : '',
      ...(isGood && { page }),
    }
  }
  // A damaged mark of a failover makes its restore an ordinary one.
  const { at, from, to, generation, pointAt, logAt = 0 } = head.failover ?? {}
  if (![at, generation, pointAt, logAt].every(Number.isSafeInteger) || !texts([from?.name, to?.name]))
    delete head.failover
  if (!isObject(head.tried) || !Object.values(head.tried).every(texts)) delete head.tried
  return { head, kept }
}

/** `encodeRevision` returns a revision's ID, and the values of its keys. @throws UserError */
export function encodeRevision(revision: Revision): { id: string; parts: string[] } {
  const json = JSON.stringify({ format: FORMAT, ...revision })
  const text = gzipSync(json).toString('base64')
  const count = Math.ceil(text.length / PART_LENGTH_MAX)
  if (count > PARTS_MAX || Buffer.byteLength(json) > REVISION_BYTES_MAX)
    throw new UserError('the revision is too large for etcd', 'build large files and values into the images')
  const parts = Array.from({ length: count }, (_, at) =>
    text.slice(at * PART_LENGTH_MAX, (at + 1) * PART_LENGTH_MAX),
  )
  return { id: `${revision.number}-${hashOf(text)}-${count}`, parts }
}

/** `decodeRevision` reverses `encodeRevision`. @throws UserError */
export function decodeRevision(id: string, parts: readonly string[]): Revision {
  const [what, text] = [`revision ${numberOf(id)}`, parts.join('')]
  if (hashOf(text) !== ID.exec(id)?.[2]) throw damaged(what)
  let json: string
  try {
    json = gunzipSync(Buffer.from(text, 'base64'), { maxOutputLength: REVISION_BYTES_MAX }).toString()
  } catch {
    throw damaged(what)
  }
  const { format, ...revision } = parse(json, what) as Revision & { format: unknown }
  checkFormat(format, what)
  return revision
}

/** `numberOf` returns the number in the ID of a revision, or in the name of one of its parts. */
export function numberOf(id: string): number {
  return Number.parseInt(id, 10)
}

/** `partsOf` names the keys of a revision. */
export function partsOf(id: string): string[] {
  return Array.from({ length: Number(ID.exec(id)?.[3] ?? 0) }, (_, at) => `${id}.${at}`)
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex').slice(0, 32)
}

function parse(text: string, what: string): object {
  const value = jsonIn(text)
  if (!isObject(value)) throw damaged(what)
  return value
}

function checkFormat(format: unknown, what: string): void {
  if (typeof format === 'number' && format > FORMAT)
    throw new UserError(`its ${what} was written by a newer release`, 'update this machine')
  if (format !== FORMAT) throw damaged(what)
}

function damaged(what: string): UserError {
  return new UserError(`its ${what} in etcd is damaged`, 'restore etcd from a backup')
}
