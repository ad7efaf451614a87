import { UserError } from '#lib/errors.ts'
import { liveDisk } from '../../backup/host/live-disk.ts'
import { type MemberState, readState } from '../../backup/state.ts'
import type { ClusterMember } from '../../member/service.ts'
import { fetchMembers } from '../../peer/host/fetch.ts'
import type { PeerTls } from '../../peer/host/tls.ts'
import { forceStep } from '../force.ts'
import type { DataFolder } from './data.ts'

/** The time that each other member gets to answer. All are asked at once. */
const ASK_MS = 5_000

/**
 * `mayForce` decides whether `--force-new-cluster` acts at this start, before the data is changed.
 *
 * @throws UserError while another member answers
 */
export async function mayForce(
  data: DataFolder,
  tls: PeerTls | undefined,
  log: (line: string) => void,
): Promise<boolean> {
  const { clusterId, others } = await readOthers(data)
  const isAnswering = async ({ peerUrls }: ClusterMember): Promise<boolean> =>
    (await fetchMembers(peerUrls, ASK_MS, tls).catch(() => undefined))?.clusterId === clusterId
  const answers = await Promise.all(others.map(isAnswering))
  const answering = others.filter((_, at) => answers[at])
  const step = forceStep({ others, answering, isSpent: data.isForceSpent(), markPath: data.forceMarkPath })
  if (step.kind === 'refuse') {
    if (step.spends) await data.markForceSpent()
    throw new UserError(step.line, step.hint)
  }
  log(step.line)
  return step.kind === 'force'
}

async function readOthers(
  data: DataFolder,
): Promise<{ clusterId: string; others: readonly ClusterMember[] }> {
  const state = await readStored(data)
  state?.machine.v3.store.close(() => {})
  const origin = await data.readOrigin()
  const self = state?.identity.member ?? origin?.id
  state?.machine.refreshRoster({ voters: [], learners: [] })
  const stored = state?.machine.roster.members ?? []
  // A member that has not received its log yet knows the others from its first start only.
  const first = [...(origin?.founders ?? []), ...(origin?.peers ?? [])]
  const members =
    stored.length > 0 ? stored : first.map(one => ({ ...one, clientUrls: [], isLearner: false }))
  return {
    clusterId: state?.identity.cluster ?? origin?.clusterId ?? '',
    others: members.filter(({ id }) => id !== self),
  }
}

/** `readStored` returns undefined if there is no log. The member reports repairs when it opens the data itself. */
function readStored(data: DataFolder): Promise<MemberState | undefined> {
  const folders = { wal: data.walFolder, snap: data.snapFolder }
  return new Promise((resolve, reject) => {
    readState(
      liveDisk(),
      folders,
      () => {},
      (error, state) => {
        if (error === undefined || error.code === 'ENOENT') return resolve(state)
        const hint = 'use the data of another member, or restore a backup'
        reject(new UserError(`cannot open the data of ${data.path}: ${error.message}`, hint))
      },
    )
  })
}
