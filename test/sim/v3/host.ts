import type { Methods } from '#lib/grpc/call.ts'
import { Passwords } from '../../../daemons/etcd/auth/passwords.ts'
import type { Disk, Env } from '../../../daemons/etcd/member/env.ts'
import type { SnapshotSink } from '../../../daemons/etcd/member/network.ts'
import type { MemberOptions } from '../../../daemons/etcd/member/options.ts'
import type { RunningMember } from '../../../daemons/etcd/member/running.ts'
import { decodeV3Command, isV3 } from '../../../daemons/etcd/member/v3/codec.ts'
import type { HostedStore } from '../../../daemons/etcd/mvcc/hosted.ts'
import type { Entry } from '../../../daemons/etcd/raft/types.ts'
import { authMethods } from '../../../daemons/etcd/rpc/auth/service.ts'
import type { RpcContext } from '../../../daemons/etcd/rpc/context.ts'
import { Services } from '../../../daemons/etcd/rpc/services.ts'
import { Identities } from '../../../daemons/etcd/users/identity.ts'
import { THE_MEMBER } from '../../../daemons/etcd/users/types.ts'
import { MemberHost } from '../member/host.ts'
import { trickle } from '../member/streams.ts'
import type { Identity, SubjectOptions, Surroundings } from '../subject.ts'
import type { Command } from './check/ledger.ts'
import type { Served } from './client/scene.ts'
import { TICK_MS, type V3Options } from './options.ts'
import type { Paths } from './paths.ts'
import type { Books } from './traffic/traffic.ts'

/** Watch answers are cut into fragments of this size. Requests may be larger: the member has a limit of its own. */
const FRAGMENT_BYTES = 400
const PROGRESS_INTERVAL_MS = 700
const BCRYPT_COST = 4

/** `V3Host` is the real member with the real v3 services. It shows the ledger each entry that the member applies. */
export class V3Host extends MemberHost implements Served {
  appliedIndex = 0
  installs = 0
  readonly #env: Env
  readonly #id: string
  readonly #electionMs: number
  readonly #books: Books
  /** The entries that are not applied yet, by index. */
  readonly #entries = new Map<number, Entry>()
  #services: Services | undefined

  constructor(
    env: Env & { readonly disk: Disk },
    identity: Identity,
    around: Surroundings,
    options: SubjectOptions,
    books: Books,
  ) {
    super(
      { ...env, disk: observed(env.disk, books.paths) },
      identity,
      around,
      options,
      memberOptionsOf(options.v3),
    )
    this.#env = env
    this.#id = identity.id
    this.#electionMs = options.electionTicks * TICK_MS
    this.#books = books
  }

  /** As in the server, the services come into being with the first call. */
  get methods(): Methods | undefined {
    this.#services ??= this.member && servicesOf(this.member, this.#env, this.#electionMs)
    return this.#services?.methods
  }

  stop(done: () => void): void {
    this.#services?.close()
    if (this.member === undefined) done()
    else this.member.stop(done)
  }

  protected override feed(sink: SnapshotSink, data: Uint8Array): void {
    trickle(sink, data, this.#env)
  }

  protected override logged(entries: readonly Entry[], snapshotIndex: number | undefined): void {
    const { ledger, paths } = this.#books
    const isStarting = this.member === undefined
    if (snapshotIndex !== undefined && ledger.positionAt(snapshotIndex) > 0) {
      paths.fired(isStarting ? 'restarted-from-snapshot' : 'snapshot-installed')
      if (!isStarting) this.installs += 1
    }
    for (const entry of entries) this.#entries.set(entry.index, entry)
  }

  protected override applied(index: number): void {
    super.applied(index)
    const command = () => commandOf(this.#entries.get(index)!)
    this.#books.ledger.applied(this.#id, index, command, this.member!.v3.store)
    this.#entries.delete(index)
    this.appliedIndex = index
    if ((this.member!.v3.store as HostedStore).isBehind) this.#books.paths.fired('store-behind')
  }
}

function memberOptionsOf(options: V3Options): Partial<MemberOptions> {
  const { segmentBytes, sliceRecords, sliceBytes, retentionMs, corruptCheckMs } = options
  return {
    storeLimits: {
      segmentBytes,
      sliceRecords,
      sliceBytes,
      behindBytes: options.behindSegments * segmentBytes,
    },
    quotaBytes: options.quotaBytes,
    leaseCheckpointMs: options.checkpointMs,
    autoCompaction: retentionMs > 0 ? { mode: 'periodic', retentionMs } : undefined,
    corruptCheckMs,
    initialCorruptCheck: corruptCheckMs > 0,
  }
}

/** `observed` tells from the names of files how far the store has come. */
function observed(disk: Disk, paths: Paths): Disk {
  return {
    makeFolder: (path, done) => disk.makeFolder(path, done),
    list: (path, done) => disk.list(path, done),
    rename: (from, to, done) => disk.rename(from, to, done),
    syncFolder: (path, done) => disk.syncFolder(path, done),
    open: (path, options, done) => {
      if (path.endsWith('.hint') && !options.create) paths.fired('hint-read')
      disk.open(path, options, done)
    },
    remove: (path, done) => {
      if (path.endsWith('.seg')) paths.fired('segment-removed')
      if (path.endsWith('/v3/reserve')) paths.fired('reserve-spent')
      disk.remove(path, done)
    },
  }
}

function commandOf({ type, data }: Entry): Command | undefined {
  if (type !== 'normal' || !isV3(data)) return undefined
  const command = decodeV3Command(data)
  return command.who.authRevision === THE_MEMBER.authRevision ? { ...command, who: undefined } : command
}

/** `servicesOf` knows clients by their certificates, so that no password is ever hashed. */
function servicesOf(member: RunningMember, env: Env, electionMs: number): Services {
  const { v3 } = member
  const identities = new Identities(
    { member, v3, env },
    { tokenTtlMs: 300_000, jwt: undefined, clientCertAuth: true },
  )
  const context: RpcContext = { member, v3, env, identify: (call, done) => identities.identify(call, done) }
  const randomBytes = (length: number) => Uint8Array.from({ length }, () => env.random() * 256)
  const passwords = new Passwords({ randomBytes, later: callback => env.setTimer(0, callback) }, BCRYPT_COST)
  const limits = { txnOpsMax: 128, requestBytesMax: FRAGMENT_BYTES, progressIntervalMs: PROGRESS_INTERVAL_MS }
  const options = { ...limits, version: '3.5.30', electionMs }
  return new Services(context, options, authMethods(context, { identities, passwords, randomBytes }))
}
