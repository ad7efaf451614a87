// Clients that hold a lease, put keys on it, and take locks with it.

import { Lease } from '#lib/etcd/v3/generated/lease_pb.js'
import { Lock } from '#lib/etcd/v3/generated/lock_pb.js'
import { Status } from '#lib/grpc/status.ts'
import type { LeaseId } from '../../../../daemons/etcd/mvcc/types.ts'
import { LOCKS } from '../check/calls.ts'
import { Client } from '../client/client.ts'
import { type Story, tell } from '../client/story.ts'
import { textOf } from '../model/keys.ts'
import { bytesOf, put } from '../model/requests.ts'

/** The first is the shortest that a member grants. */
const TTLS_SECONDS = [2, 2, 3, 5]
const LOCK_PATIENCE_MS = 4000
/** Ids use all 64 bits, so that rounding them would show. */
const FIRST_ID = 0x7fff_ffff_0000_0001n

interface Session {
  readonly id: LeaseId
  readonly ttlSeconds: number
  isRenewed: boolean
}

/** `sessions` runs one session after another. Each ends by a revocation, or is left to expire. */
export function* sessions(client: Client): Story {
  const { scene, random } = client
  while (scene.isOn) {
    yield* client.think()
    const [id, ttlSeconds] = [FIRST_ID + BigInt(++scene.serial), random.pick(TTLS_SECONDS)]
    scene.leases.granting(id, ttlSeconds)
    if ((yield* client.write({ type: 'grant', id, ttlSeconds })) instanceof Status) continue
    const session = { id, ttlSeconds, isRenewed: true }
    tell(renew(new Client(scene, random), session))
    while (scene.isOn && session.isRenewed && !random.chance(0.1)) {
      if (random.chance(0.5)) yield* client.kv(put(`held/${random.below(6)}`, client.value(), { lease: id }))
      // A call that failed may still delete its key later, so the lease is not used for a lock again.
      else if (!(yield* lock(client, id))) break
      yield* client.sleep(random.exponential(300))
    }
    session.isRenewed = false
    if (random.chance(0.5)) continue
    scene.leases.revoking(id)
    yield* client.write({ type: 'revoke', id })
  }
}

function* renew(client: Client, session: Session): Story {
  const { scene, random } = client
  const { id, ttlSeconds } = session
  for (;;) {
    // Some renewals come at the last moment, where they race with the expiry.
    yield* client.sleep(ttlSeconds * (random.chance(0.15) ? random.between(900, 1300) : 333))
    if (!session.isRenewed || !scene.isOn) return
    if (random.chance(0.2)) {
      const answer = yield* client.call(Lease.method.leaseTimeToLive, { ID: id })
      if (!(answer instanceof Status) && answer.TTL < 0n) scene.leases.reportedGone(id)
    }
    const renewed = scene.leases.renewing(id)
    const answer = yield* client.call(Lease.method.leaseKeepAlive, { ID: id })
    if (answer instanceof Status) continue
    renewed(Number(answer.TTL))
    if (answer.TTL <= 0n) session.isRenewed = false
  }
}

/** `lock` takes a lock and gives it back, and returns whether both were answered. */
function* lock(client: Client, lease: LeaseId): Story<boolean> {
  const { scene, random } = client
  const name = `${LOCKS}/${random.pick(['a', 'a', 'b'])}`
  const locked = scene.locks.locking(name, lease)
  const answer = yield* client.call(Lock.method.lock, { name: bytesOf(name), lease }, LOCK_PATIENCE_MS)
  if (answer instanceof Status) return false
  locked(textOf(answer.key))
  yield* client.sleep(random.exponential(300))
  // A holder that goes away without a word keeps the lock until its lease ends.
  if (random.chance(0.1)) return false
  scene.locks.unlocking(lease)
  return !((yield* client.call(Lock.method.unlock, { key: answer.key })) instanceof Status)
}
