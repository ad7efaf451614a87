// The commands that work on files and need no server. They are etcdutl's; etcdctl has most of them too.

import type { FlagSpec } from '#lib/cli/flags.ts'
import { boolFlag, intFlag, textFlag } from '../../../command.ts'
import { badArguments, EXIT } from '../../exit.ts'
import { sizeOf } from '../../text.ts'
import { field, rowsView } from '../../views/view.ts'
import type { Call, Command } from '../call.ts'

/** The server's code is large, and no other command needs it. */
const loadEtcd = () => import('../../../../etcd/client.ts')

const WAL_FLAG = textFlag('wal-dir', 'the folder of the log, if it is not in the data directory')
export const DATA_FLAGS: readonly FlagSpec[] = [
  textFlag('data-dir', 'the data directory of a member that is stopped'),
  WAL_FLAG,
]

export const STATUS_COMMAND: Command = {
  name: 'status',
  usage: 'check a snapshot, and show its hash, revision, keys and size',
  operands: '<file>',
  run: status,
}

export const HASH_COMMAND: Command = {
  name: 'hashkv',
  usage: "show the hash of a snapshot's history, its revision, and the compacted revision",
  operands: '<file>',
  flags: [{ ...intFlag('rev', 'up to this revision'), type: 'uint' }],
  run: hash,
}

export const RESTORE_COMMAND: Command = {
  name: 'restore',
  usage: "make the data directory of a new cluster's member from a snapshot",
  operands: '<file>',
  flags: [
    textFlag('data-dir', 'the directory to make (default: NAME.etcd)'),
    WAL_FLAG,
    { ...textFlag('name', 'the name of the member'), default: 'default' },
    {
      ...textFlag('initial-cluster', 'NAME=PEER-URL of all members'),
      default: 'default=http://localhost:2380',
    },
    { ...textFlag('initial-cluster-token', 'tells this cluster from others'), default: 'etcd-cluster' },
    {
      ...textFlag('initial-advertise-peer-urls', 'the peer URLs of the member'),
      default: 'http://localhost:2380',
    },
    boolFlag('skip-hash-check', 'accept a file without its SHA-256'),
    { ...intFlag('bump-revision', 'raise the revision by so much; needs --mark-compacted'), type: 'uint' },
    boolFlag('mark-compacted', 'compact at the new revision, so that watchers list again'),
    { ...textFlag('initial-memory-map-size', ''), hidden: true },
  ],
  run: restore,
}

/** `defragmentFiles` defragments the data directory of `DATA_FLAGS`. */
export async function defragmentFiles({ flags, io }: Call): Promise<number> {
  const folder = flags.text('data-dir')
  const { defragmentData } = await loadEtcd()
  const { bytesBefore, bytesAfter } = await defragmentData(folder, flags.text('wal-dir'))
  io.err(`defragmented ${folder} from ${sizeOf(BigInt(bytesBefore))} to ${sizeOf(BigInt(bytesAfter))}\n`)
  return EXIT.success
}

async function status(call: Call): Promise<void> {
  const [file] = call.operands('snapshot status requires exactly one argument', 1)
  const { inspectSnapshot } = await loadEtcd()
  const { hash, revision, keys, bytes, notes } = await inspectSnapshot(file!, {})
  for (const note of notes) call.warn(note)
  const row = [hash.toString(16), String(revision), String(keys), sizeOf(BigInt(bytes))]
  await call.show({
    ...rowsView(['hash', 'revision', 'total keys', 'total size'], [row]),
    json: () => ({ hash, revision, totalKey: keys, totalSize: bytes }),
    fields: () => [
      field('Hash', hash),
      field('Revision', revision),
      field('Keys', keys),
      field('Size', bytes),
    ],
  })
}

async function hash(call: Call): Promise<void> {
  const [file] = call.operands('hashkv requires exactly one argument', 1)
  const revision = call.flags.number('rev')
  const { inspectSnapshot } = await loadEtcd()
  const { kvHash, hashRevision, compactRevision, notes } = await inspectSnapshot(
    file!,
    revision === 0 ? {} : { revision },
  )
  for (const note of notes) call.warn(note)
  await call.show({
    ...rowsView(
      ['hash', 'hash revision', 'compact revision'],
      [[kvHash, hashRevision, compactRevision].map(String)],
    ),
    json: () => ({ hash: kvHash, hashRevision, compactRevision }),
    fields: () => [
      field('Hash', kvHash),
      field('Hash revision', hashRevision),
      field('Compact revision', compactRevision),
    ],
  })
}

async function restore(call: Call): Promise<void> {
  const { flags } = call
  const [file] = call.operands('snapshot restore requires exactly one argument', 1)
  const bump = flags.number('bump-revision')
  if (bump > 0 !== flags.on('mark-compacted'))
    throw badArguments('--mark-compacted required if --bump-revision > 0, and disallowed otherwise')
  if (flags.given('initial-memory-map-size')) call.warn('--initial-memory-map-size has no meaning here')
  const dataDir = flags.text('data-dir') || `${flags.text('name')}.etcd`
  const { restoreSnapshot } = await loadEtcd()
  const { member, cluster, revision, notes } = await restoreSnapshot({
    file: file!,
    dataDir,
    walDir: flags.text('wal-dir'),
    name: flags.text('name'),
    initialCluster: flags.text('initial-cluster'),
    token: flags.text('initial-cluster-token'),
    peerUrls: flags.text('initial-advertise-peer-urls'),
    skipsHashCheck: flags.on('skip-hash-check'),
    bump,
    marksCompacted: flags.on('mark-compacted'),
  })
  for (const note of notes) call.warn(note)
  call.io.err(`restored revision ${revision} as member ${member} of cluster ${cluster} in ${dataDir}\n`)
}
