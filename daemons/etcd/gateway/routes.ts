import type { DescMethod } from '@bufbuild/protobuf'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { Cluster } from '#lib/etcd/v3/generated/cluster_pb.js'
import { Election } from '#lib/etcd/v3/generated/election_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Lock } from '#lib/etcd/v3/generated/lock_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Watch } from '#lib/etcd/v3/generated/watch_pb.js'

const PREFIX = /^\/v3(?:beta)?\//

/** `ROUTES` maps the paths below `/v3/` to their methods. */
export const ROUTES: ReadonlyMap<string, DescMethod> = new Map(
  Object.entries({
    'kv/range': KV.method.range,
    'kv/put': KV.method.put,
    'kv/deleterange': KV.method.deleteRange,
    'kv/txn': KV.method.txn,
    'kv/compaction': KV.method.compact,
    'kv/lease/revoke': Lease.method.leaseRevoke,
    'kv/lease/timetolive': Lease.method.leaseTimeToLive,
    'kv/lease/leases': Lease.method.leaseLeases,
    watch: Watch.method.watch,
    'lease/grant': Lease.method.leaseGrant,
    'lease/revoke': Lease.method.leaseRevoke,
    'lease/keepalive': Lease.method.leaseKeepAlive,
    'lease/timetolive': Lease.method.leaseTimeToLive,
    'lease/leases': Lease.method.leaseLeases,
    'cluster/member/add': Cluster.method.memberAdd,
    'cluster/member/remove': Cluster.method.memberRemove,
    'cluster/member/update': Cluster.method.memberUpdate,
    'cluster/member/list': Cluster.method.memberList,
    'cluster/member/promote': Cluster.method.memberPromote,
    'maintenance/alarm': Maintenance.method.alarm,
    'maintenance/status': Maintenance.method.status,
    'maintenance/defragment': Maintenance.method.defragment,
    'maintenance/hash': Maintenance.method.hash,
    'maintenance/hashkv': Maintenance.method.hashKV,
    'maintenance/snapshot': Maintenance.method.snapshot,
    'maintenance/transfer-leadership': Maintenance.method.moveLeader,
    'maintenance/downgrade': Maintenance.method.downgrade,
    'auth/enable': Auth.method.authEnable,
    'auth/disable': Auth.method.authDisable,
    'auth/status': Auth.method.authStatus,
    'auth/authenticate': Auth.method.authenticate,
    'auth/user/add': Auth.method.userAdd,
    'auth/user/get': Auth.method.userGet,
    'auth/user/list': Auth.method.userList,
    'auth/user/delete': Auth.method.userDelete,
    'auth/user/changepw': Auth.method.userChangePassword,
    'auth/user/grant': Auth.method.userGrantRole,
    'auth/user/revoke': Auth.method.userRevokeRole,
    'auth/role/add': Auth.method.roleAdd,
    'auth/role/get': Auth.method.roleGet,
    'auth/role/list': Auth.method.roleList,
    'auth/role/delete': Auth.method.roleDelete,
    'auth/role/grant': Auth.method.roleGrantPermission,
    'auth/role/revoke': Auth.method.roleRevokePermission,
    'lock/lock': Lock.method.lock,
    'lock/unlock': Lock.method.unlock,
    'election/campaign': Election.method.campaign,
    'election/proclaim': Election.method.proclaim,
    'election/leader': Election.method.leader,
    'election/observe': Election.method.observe,
    'election/resign': Election.method.resign,
  }),
)

/** `routeOf` finds the method of a request's path. */
export function routeOf(path: string): DescMethod | undefined {
  return PREFIX.test(path) ? ROUTES.get(path.replace(PREFIX, '')) : undefined
}
