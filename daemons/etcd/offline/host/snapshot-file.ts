import { createHash } from 'node:crypto'
import { constants, createReadStream } from 'node:fs'
import { access, open, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import { UserError } from '#lib/errors.ts'
import type { ExportSource } from '../../backup/host/export-reader.ts'
import { restoreSnapshot, snapshotStatus } from '../../backup/host/restore.ts'
import { isBolt, type Source } from '../../bolt/meta.ts'
import { foundingOrigin } from '../../cluster/plan.ts'
import { readInitialCluster, readUrls } from '../../config/urls.ts'
import { EXPORT_MAGIC } from '../../member/v3/export.ts'
import { readOriginal, sourceAt } from './original-file.ts'

// A snapshot file has whole blocks, and then their SHA-256. Ours hold an export, and the original's hold its database.
const BLOCK_BYTES = 512
const DIGEST_BYTES = 32
const READ_BYTES = 1024 * 1024
const NAME_THE_FILE = 'name the file of `etcdctl snapshot save FILE`'
const COPY_AGAIN = 'copy or save it again'

/** For a file of the original, the first four facts are those of `OriginalStatus`. */
export interface SnapshotFacts {
  /** The first four bytes of the file's SHA-256, by which two copies can be compared. */
  hash: number
  revision: number
  keys: number
  bytes: number
  /** The store's hash at `hashRevision`, as a member reports it. */
  kvHash: number
  hashRevision: number
  compactRevision: number
  /** Lines for the operator, about all that a restore leaves out or changes. */
  notes: string[]
}

/** `SnapshotPlan` holds the flags of `etcdutl snapshot restore`. */
export interface SnapshotPlan {
  file: string
  dataDir: string
  /** '' keeps the log in the data directory. */
  walDir: string
  name: string
  initialCluster: string
  token: string
  peerUrls: string
  /** The SHA-256 may be missing or wrong. The checksums within the file still count. */
  skipsHashCheck: boolean
  bump: number
  marksCompacted: boolean
}

/**
 * `inspectSnapshot` checks every byte of a snapshot file. It unpacks the store for that, and removes it again.
 *
 * @throws UserError for a file that is damaged or no snapshot
 */
export async function inspectSnapshot(
  file: string,
  options: { revision?: number } = {},
): Promise<SnapshotFacts> {
  await using snapshot = await openSnapshot(file)
  const { bytes, isOriginal } = snapshot
  // The original's `status` and `hashkv` also take a database from a data directory, and have no flag for that.
  const isBare = isOriginal && bytes.sizeBytes % BLOCK_BYTES === 0
  if (!isBare) await verify(file, snapshot)
  const original = isOriginal ? readOriginal(file, bytes) : undefined
  const source = original?.source ?? sourceOf(file)
  const status = await snapshotStatus(source, { scratch: await scratchFor(file), ...options })
  const { hash: kvHash, revision: hashRevision, newestRevision: revision, compactRevision, keys } = status
  const facts = original?.status() ?? {
    hash: digestOf(bytes).readUInt32BE(0),
    revision,
    keys,
    bytes: bytes.sizeBytes,
  }
  const notes = [
    ...(isBare ? ['the file has no SHA-256, so a changed value would go unnoticed'] : []),
    ...(original?.notes ?? []),
  ]
  return { ...facts, kvHash, hashRevision, compactRevision, notes }
}

/**
 * `restoreSnapshotFile` makes the data directory of one founder of a new cluster.
 *
 * @throws UserError for wrong flags, a damaged file, or a folder that exists; nothing is left behind then
 */
export async function restoreSnapshotFile(
  plan: SnapshotPlan,
): Promise<{ member: string; cluster: string; revision: number; notes: string[] }> {
  const { file, dataDir, walDir, name, bump: bumpRevision, marksCompacted: markCompacted } = plan
  const own = { name, peerUrls: readUrls(plan.peerUrls) }
  const origin = foundingOrigin(readInitialCluster(plan.initialCluster), plan.token, own)
  await using snapshot = await openSnapshot(file)
  if (!plan.skipsHashCheck) await verify(file, snapshot)
  const original = snapshot.isOriginal ? readOriginal(file, snapshot.bytes) : undefined
  const revision = await restoreSnapshot(original?.source ?? sourceOf(file), {
    dataDir,
    walDir,
    origin,
    bumpRevision,
    markCompacted,
  })
  return { member: origin.id, cluster: origin.clusterId, revision, notes: original?.notes ?? [] }
}

function sourceOf(file: string): ExportSource {
  // A generator opens the file only when it is read.
  async function* bytes(): AsyncGenerator<Buffer> {
    yield* createReadStream(file, { highWaterMark: READ_BYTES })
  }
  return { name: file, bytes: bytes() }
}

interface OpenSnapshot extends AsyncDisposable {
  bytes: Source
  isOriginal: boolean
}

/** `openSnapshot` refuses a file that is neither ours nor the original's. */
async function openSnapshot(file: string): Promise<OpenSnapshot> {
  // Opening a pipe would wait for its writer.
  const found = await stat(file)
  if (!found.isFile()) throw refusal(file, 'it is not a file', NAME_THE_FILE)
  const handle = await open(file)
  try {
    const bytes = sourceAt(handle.fd, found.size)
    const isOurs = bytes.read(0, EXPORT_MAGIC.length).toString('latin1').startsWith(EXPORT_MAGIC.slice(0, -2))
    if (!isOurs && !isBolt(bytes)) throw refusal(file, 'it is not a snapshot of etcd', NAME_THE_FILE)
    return { bytes, isOriginal: !isOurs, [Symbol.asyncDispose]: () => handle.close() }
  } catch (error) {
    await handle.close()
    throw error
  }
}

/** `verify` refuses a file whose SHA-256 is missing or wrong. */
async function verify(file: string, { bytes, isOriginal }: OpenSnapshot): Promise<void> {
  const stored = digestOf(bytes)
  const dataBytes = bytes.sizeBytes - stored.length
  if (isOriginal && stored.length === 0)
    throw refusal(
      file,
      'it has no SHA-256',
      `give --skip-hash-check if it is from a data directory, or else ${COPY_AGAIN}`,
    )
  if (stored.length !== DIGEST_BYTES || dataBytes === 0)
    throw refusal(file, 'it is cut off, or has bytes after its SHA-256', COPY_AGAIN)
  const hash = createHash('sha256')
  for await (const piece of createReadStream(file, { end: dataBytes - 1, highWaterMark: READ_BYTES }))
    hash.update(piece)
  if (!hash.digest().equals(stored)) throw refusal(file, 'its SHA-256 is wrong', COPY_AGAIN)
}

/** `digestOf` returns the bytes after the last whole block. */
function digestOf(bytes: Source): Buffer {
  return bytes.read(bytes.sizeBytes - (bytes.sizeBytes % BLOCK_BYTES), BLOCK_BYTES)
}

function refusal(file: string, why: string, hint: string): UserError {
  return new UserError(`cannot use the snapshot ${file}: ${why}`, hint)
}

/** The store is unpacked beside the file if possible, because a machine's /tmp is in memory. */
async function scratchFor(file: string): Promise<string> {
  const folder = dirname(file)
  return await access(folder, constants.W_OK).then(
    () => folder,
    () => tmpdir(),
  )
}
