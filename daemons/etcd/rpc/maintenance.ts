import { ERRORS } from '#lib/etcd/v3/errors.ts'
import {
  AlarmRequest_AlarmAction as Action,
  type AlarmRequest,
  AlarmType,
  DowngradeRequest_DowngradeAction as Downgrade,
  type DowngradeRequest,
  Maintenance,
} from '#lib/etcd/v3/generated/maintenance_pb.js'
import type { Call } from '#lib/grpc/call.ts'
import { CODE, Status } from '#lib/grpc/status.ts'
import type { Alarm } from '../mvcc/types.ts'
import { afterBarrier, asRoot, asUser, unless, write } from './access.ts'
import type { RpcContext } from './context.ts'
import { headerOf, type MethodsOf, unary } from './method.ts'
import { clamp } from './requests.ts'
import { snapshotMethod } from './snapshot.ts'

const UNKNOWN_ACTION = new Status(CODE.unknown, 'etcdserver: unknown method')
const ALARM_TYPES = { nospace: AlarmType.NOSPACE, corrupt: AlarmType.CORRUPT } as const
const VERSION_FORMAT = /^\d+\.\d+(\.\d+([-+].+)?)?$/

/** `maintenanceService` makes the methods of the Maintenance service. */
export function maintenanceService(context: RpcContext, version: string): MethodsOf<typeof Maintenance> {
  const { store } = context.v3
  const { method } = Maintenance
  return {
    alarm: unary(method.alarm, (request, answer, call) =>
      handleAlarm(context, call, request, alarms =>
        answer({
          header: headerOf(context),
          alarms: alarms.map(({ member, alarm }) => ({ memberID: idOf(member), alarm: ALARM_TYPES[alarm] })),
        }),
      ),
    ),
    status: unary(method.status, (_request, answer) => answer(statusOfMember(context, version))),
    defragment: unary(method.defragment, (_request, answer, call) =>
      asRoot(context, call, () => context.v3.defragment(failure => answer(failure ?? {}))),
    ),
    hash: unary(method.hash, (_request, answer, call) =>
      asRoot(context, call, () =>
        store.hash(0, result =>
          answer(result instanceof Status ? result : { header: headerOf(context), hash: result.hash }),
        ),
      ),
    ),
    hashKV: unary(method.hashKV, ({ revision }, answer, call) =>
      asRoot(context, call, () => {
        const header = headerOf(context)
        store.hash(Math.max(0, clamp(revision)), result => {
          if (result instanceof Status) return answer(result)
          const compactRevision = BigInt(result.compactRevision)
          answer({ header, hash: result.hash, compactRevision, hashRevision: BigInt(result.revision) })
        })
      }),
    ),
    snapshot: snapshotMethod(context, version),
    moveLeader: unary(method.moveLeader, ({ targetID }, answer, call) =>
      asRoot(context, call, () => moveLeader(context, call, targetID.toString(16), () => answer({}))),
    ),
    downgrade: unary(method.downgrade, (request, answer, call) =>
      asRoot(context, call, () => answer(refuseDowngrade(request))),
    ),
  }
}

function handleAlarm(
  context: RpcContext,
  call: Call,
  { action, memberID, alarm: type }: AlarmRequest,
  done: (alarms: readonly Alarm[]) => void,
): void {
  const alarm = type === AlarmType.NOSPACE ? 'nospace' : type === AlarmType.CORRUPT ? 'corrupt' : undefined
  const isRaised = action === Action.ACTIVATE
  if (action === Action.GET) {
    const isAsked = (raised: Alarm): boolean => type === AlarmType.NONE || raised.alarm === alarm
    afterBarrier(context, call, () =>
      asUser(context, call, () => done(context.v3.store.alarms.filter(isAsked))),
    )
  } else if (!isRaised && action !== Action.DEACTIVATE) call.end(UNKNOWN_ACTION)
  else if (alarm === undefined) asRoot(context, call, () => done([]))
  else
    write(context, call, { type: 'alarm', isRaised, member: memberID.toString(16), alarm }, ({ alarms }) =>
      done(alarms),
    )
}

function statusOfMember(context: RpcContext, version: string) {
  const { member, v3 } = context
  const { store } = v3
  const alarms = store.alarms.map(({ member, alarm }) => {
    // The text is Go's form of the message, which leaves out an id of 0.
    const id = idOf(member) === 0n ? '' : `memberID:${idOf(member)} `
    return `${id}alarm:${alarm.toUpperCase()} `
  })
  return {
    header: headerOf(context),
    version,
    dbSize: BigInt(store.sizeBytes),
    leader: idOf(member.leader),
    raftIndex: BigInt(member.committedIndex),
    raftTerm: BigInt(member.term),
    raftAppliedIndex: BigInt(member.appliedIndex),
    errors: member.leader === '' ? [ERRORS.noLeader.message, ...alarms] : alarms,
    dbSizeInUse: BigInt(store.usedBytes),
    isLearner: v3.isLearner,
    storageVersion: member.clusterVersion ?? '',
    dbSizeQuota: BigInt(v3.quotaBytes),
    downgradeInfo: { enabled: false },
  }
}

function moveLeader({ member }: RpcContext, call: Call, target: string, done: () => void): void {
  if (member.leader !== member.id) call.end(ERRORS.notLeader)
  else if (target === member.id) done()
  else if (!member.members().some(({ id, isLearner }) => id === target && !isLearner))
    call.end(ERRORS.badTransferee)
  else member.transferLeadership(target, failure => unless(failure, call, done))
}

/** `refuseDowngrade` knows no valid target: no older version of this program can read the v3 store. */
function refuseDowngrade({ action, version }: DowngradeRequest): Status {
  if (action === Downgrade.CANCEL) return ERRORS.noDowngrade
  if (action !== Downgrade.VALIDATE && action !== Downgrade.ENABLE) return UNKNOWN_ACTION
  return VERSION_FORMAT.test(version) ? ERRORS.invalidDowngradeTarget : ERRORS.wrongDowngradeFormat
}

function idOf(member: string): bigint {
  return BigInt(`0x0${member}`)
}
