// The operator's calls: audits of each member, defragmentation, backups, restarts, and the way out of the quota.

import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Status } from '#lib/grpc/status.ts'
import { Violation } from '../../check/violation.ts'
import type { Node } from '../../cluster.ts'
import { Client } from '../client/client.ts'
import { servedBy } from '../client/scene.ts'
import type { Story } from '../client/story.ts'
import { revisionOf } from '../client/wire.ts'
import { EVERYTHING, get } from '../model/requests.ts'
import { anyRevision } from './random.ts'

const REST_MS_MEAN = 500
const LOOK_MS = 100
/** The blob after a backup is its SHA-256. */
const DIGEST_BYTES = 32

/** `auditor` asks a member for all its keys and for its hash. */
export function* auditor(client: Client): Story {
  const { scene, random } = client
  while (scene.isOn) {
    yield* client.sleep(random.exponential(REST_MS_MEAN))
    const revision = random.chance(0.5) ? 0 : anyRevision(client)
    for (const node of scene.cluster.standing('running'))
      if (scene.isOn && !node.machine.paused) yield* audit(client, node, revision)
  }
}

/** `audit` checks keys and hash of one member at a revision, and returns whether the member gave both. */
export function* audit({ scene, random }: Client, node: Node, revision: number): Story<boolean> {
  const client = new Client(scene, random).pin(node)
  const keys = yield* client.kv(get(EVERYTHING, { revision, serializable: true }))
  if (keys instanceof Status) return false
  const answer = yield* client.call(Maintenance.method.hashKV, { revision: BigInt(revision) })
  if (answer instanceof Status) return false
  const compactRevision = Number(answer.compactRevision)
  scene.hashes.hashed(node.id, {
    hash: answer.hash,
    revision: revision || revisionOf(answer),
    compactRevision,
  })
  return true
}

/** `caretaker` defragments and takes backups. After NOSPACE it compacts, defragments everywhere and disarms. */
export function* caretaker(client: Client): Story {
  const { scene, random } = client
  while (scene.isOn) {
    yield* client.sleep(random.exponential(REST_MS_MEAN))
    const { alarms, revision } = scene.ledger.state
    if (alarms.size > 0) {
      yield* client.write({ type: 'compact', revision })
      for (const node of scene.cluster.standing('running'))
        if (scene.isOn) yield* defragment(new Client(scene, random).pin(node))
      for (const member of alarms)
        if (scene.isOn) yield* client.write({ type: 'alarm', isRaised: false, member, alarm: 'nospace' })
    } else if (random.chance(0.4)) yield* defragment(client)
    else if (scene.options.hasBackups && random.chance(0.3)) yield* backUp(client)
  }
}

/** `updater` stops one member after another in good order, as an update does. */
export function* updater(client: Client): Story {
  const { scene, random } = client
  const { cluster, schedule, options } = scene
  for (;;) {
    yield* client.sleep(random.below(2 * options.stopMsMean))
    const running = cluster.standing('running')
    if (scene.isCalm) return
    if (running.length === 0) continue
    const node = random.pick(running)
    const [life, served] = [node.machine.process!, servedBy(node)!]
    const stopped = (): void => {
      scene.paths.fired('member-stopped')
      scene.log?.(() => `${node.id} has stopped`)
      cluster.stop(node, 'process')
    }
    schedule.after(0, life, 'stop', () => served.stop(stopped))
    while (!life.ended) yield* client.sleep(LOOK_MS)
    cluster.start(node)
  }
}

function* defragment(client: Client): Story {
  const answer = yield* client.call(Maintenance.method.defragment, {})
  if (!(answer instanceof Status)) client.scene.paths.fired('defragmented')
}

/** `backUp` reads slowly, so that the member must keep segments that it has rewritten meanwhile. */
function* backUp(client: Client): Story {
  let left: number | undefined
  const stream = client.open(Maintenance.method.snapshot, {
    window: 1,
    onMessage: ({ blob, remainingBytes }) => {
      left = (left ?? Number(remainingBytes) + blob.length + DIGEST_BYTES) - blob.length
      stream!.connection.stall(client.random.exponential(100))
    },
    onEnd: status => {
      if (status !== undefined) return
      if (left !== 0)
        throw new Violation('v3-history', `a backup ends ${left} bytes before its announced end`)
      client.scene.paths.fired('backup-read')
    },
  })
  stream?.write({})
  yield* client.sleep(client.random.exponential(1000))
  stream?.connection.hangUp()
}
