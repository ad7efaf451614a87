import { UserError } from '#lib/errors.ts'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Cluster } from '#lib/etcd/v3/generated/cluster_pb.js'
import { Status } from '#lib/grpc/status.ts'
import { checkUrls } from '../config/urls.ts'
import type { ClusterMember } from '../member/service.ts'
import { afterBarrier, asCurrentRoot } from './access.ts'
import type { RpcContext } from './context.ts'
import { headerOf, type MethodsOf, unary } from './method.ts'

/** `clusterService` makes the methods of the Cluster service. */
export function clusterService(context: RpcContext): MethodsOf<typeof Cluster> {
  const { member, v3 } = context
  const list = () => ({ header: headerOf(context, 0), members: member.members().map(messageOf) })
  return {
    memberAdd: unary(Cluster.method.memberAdd, ({ peerURLs, isLearner }, answer, call) => {
      const urls = urlsOf(peerURLs)
      asCurrentRoot(context, call, () =>
        v3.addMember(urls, isLearner, added =>
          answer(added instanceof Status ? added : { ...list(), member: messageOf(added) }),
        ),
      )
    }),
    memberRemove: unary(Cluster.method.memberRemove, ({ ID }, answer, call) =>
      asCurrentRoot(context, call, () =>
        v3.removeMember(ID.toString(16), refusal => answer(refusal ?? list())),
      ),
    ),
    memberUpdate: unary(Cluster.method.memberUpdate, ({ ID, peerURLs }, answer, call) => {
      const urls = urlsOf(peerURLs)
      asCurrentRoot(context, call, () =>
        v3.updateMember(ID.toString(16), urls, refusal => answer(refusal ?? list())),
      )
    }),
    memberPromote: unary(Cluster.method.memberPromote, ({ ID }, answer, call) =>
      asCurrentRoot(context, call, () =>
        v3.promoteMember(ID.toString(16), refusal => answer(refusal ?? list())),
      ),
    ),
    // Clients ask for the members before they authenticate, and `/v2/members` shows them to anybody.
    memberList: unary(Cluster.method.memberList, ({ linearizable }, answer, call) => {
      if (linearizable) afterBarrier(context, call, () => answer(list()))
      else answer(list())
    }),
  }
}

function messageOf({ id, name, peerUrls, clientUrls, isLearner }: ClusterMember) {
  return { ID: BigInt(`0x${id}`), name, peerURLs: [...peerUrls], clientURLs: [...clientUrls], isLearner }
}

/** @throws Status for URLs that no member can have */
function urlsOf(urls: readonly string[]): string[] {
  try {
    return checkUrls(urls)
  } catch (error) {
    throw error instanceof UserError ? ERRORS.invalidMemberUrls : error
  }
}
