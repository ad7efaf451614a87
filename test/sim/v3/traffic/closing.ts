// The last checks of each member, in a cluster that is calm and has no other clients.

import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Status } from '#lib/grpc/status.ts'
import { Violation } from '../../check/violation.ts'
import type { Node } from '../../cluster.ts'
import { Client } from '../client/client.ts'
import type { Story } from '../client/story.ts'
import { put } from '../model/requests.ts'
import { audit } from './operator.ts'

/** A member may need some seconds to notice that its disk has room again. */
const TRIES_MAX = 10
const RETRY_MS = 1000
const LOOK_MS = 100
/** `dbSize` counts this much beside the segments. */
const MANIFEST_BYTES = 4096

/** `examine` demands that a voter takes a write, shows the model's keys and the common hash, and keeps no dead segment. */
export function* examine({ scene, random }: Client, node: Node): Story {
  const { cluster } = scene
  const client = new Client(scene, random).pin(node)
  const isVoter = () => node.standing === 'running' && cluster.configuration().voters.includes(node.id)
  function* demand(checker: string, what: string, attempt: () => Story<boolean>): Story {
    for (let tries = 1; isVoter() && !(yield* attempt()); tries++) {
      if (tries === TRIES_MAX)
        throw new Violation(checker, `${node.id} ${what}`, segmentsOf(node).map(String))
      yield* client.sleep(RETRY_MS)
    }
  }
  const { committed } = cluster.safety
  while (isVoter() && (node.seen?.applied ?? 0) < committed) yield* client.sleep(LOOK_MS)
  if (scene.options.quotaBytes === 0) yield* demand('liveness', 'takes no put', () => takesPut(client))
  yield* demand('liveness', 'does not show its keys and hash', () => audit(client, node, 0))
  yield* demand('space', 'has more in segments than its size after a defragmentation', () =>
    isTidy(client, node),
  )
}

function* takesPut(client: Client): Story<boolean> {
  return !((yield* client.kv(put('last', client.value()))) instanceof Status)
}

/** `isTidy` finds the segments that a broken transfer, a backup or a crash has left behind. */
function* isTidy(client: Client, node: Node): Story<boolean> {
  if ((yield* client.call(Maintenance.method.defragment, {})) instanceof Status) return false
  const status = yield* client.call(Maintenance.method.status, {})
  const bytes = segmentsOf(node).reduce((sum, [, length]) => sum + length, 0)
  return !(status instanceof Status) && bytes + MANIFEST_BYTES <= status.dbSize
}

function segmentsOf(node: Node): [path: string, bytes: number][] {
  const files = [...node.machine.disk.files()].filter(([path]) => path.endsWith('.seg'))
  return files.map(([path, { length }]) => [path, length])
}
