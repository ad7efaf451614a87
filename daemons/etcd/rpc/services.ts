import type { DescService } from '@bufbuild/protobuf'
import { Cluster } from '#lib/etcd/v3/generated/cluster_pb.js'
import { Election } from '#lib/etcd/v3/generated/election_pb.js'
import { Health } from '#lib/etcd/v3/generated/health_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Lock } from '#lib/etcd/v3/generated/lock_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'
import type { Method, Methods } from '#lib/grpc/call.ts'
import { clusterService } from './cluster.ts'
import { Responses } from './codec/responses.ts'
import type { RpcContext } from './context.ts'
import { electionService } from './election.ts'
import { Gate } from './gate.ts'
import { healthService } from './health.ts'
import { kvService } from './kv.ts'
import { leaseService } from './lease.ts'
import { lockService } from './lock.ts'
import { maintenanceService } from './maintenance.ts'
import type { RpcOptions } from './options.ts'
import { Queues } from './queue.ts'
import { Tallies } from './tallies.ts'
import { watchService } from './watch.ts'

/**
 * `Services` is the v3 API of one member (docs/protocols/etcd-v3.md), for any transport.
 *
 *     call ─► Gate ─► service ─► identify ─► v3.write                      changes
 *                        └─► readBarrier ─► identify ─► permit ─► store    reads
 */
export class Services {
  readonly methods: Methods
  readonly #gate: Gate

  /** @param more further methods that go behind the gate, such as those of Auth */
  constructor(context: RpcContext, options: RpcOptions, more: Methods = new Map()) {
    const responses = new Responses(context.member)
    const queues = new Queues(context)
    const all = [
      ...byPath(KV, kvService(context, responses, options.txnOpsMax)),
      ...byPath(Watch, watchService(context, responses, options)),
      ...byPath(Lease, leaseService(context)),
      ...byPath(Cluster, clusterService(context)),
      ...byPath(Maintenance, maintenanceService(context, options.version)),
      ...byPath(Lock, lockService(context, queues)),
      ...byPath(Election, electionService(context, queues)),
      ...byPath(Health, healthService()),
      ...more,
    ]
    this.#gate = new Gate(context, options.electionMs, new Tallies(options))
    this.methods = new Map(all.map(([path, method]) => [path, this.#gate.guard(path, method)]))
  }

  /** `close` ends the streams and the waiting locks, and refuses further calls. */
  close(): void {
    this.#gate.close()
  }
}

function byPath(service: DescService, methods: Record<string, Method>): [string, Method][] {
  return service.methods.map(({ name, localName }) => [`/${service.typeName}/${name}`, methods[localName]!])
}
