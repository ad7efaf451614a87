import type { OtherNode } from '../../bundle/host/binary.ts'
import { pinnedNode } from '../../bundle/host/pinned.ts'
import type { LockedNode } from '../../deb/lock.ts'
import { isLaterInLine } from '../versions.ts'
import { type NodeContext, unpackNode } from './tarball.ts'

/** The lock's Node if it replaces the pinned one. A new version of Orlop may have passed it, or left its line. */
export function replacingNode(locked: LockedNode | undefined): LockedNode | undefined {
  return locked !== undefined && isLaterInLine(locked.version, pinnedNode().version) ? locked : undefined
}

/** The `node` for `buildBinary` from a lock's entry; undefined when the pinned Node is to be used. */
export function nodeToPack(locked: LockedNode | undefined, context: NodeContext): OtherNode | undefined {
  const node = replacingNode(locked)
  return node && { ...node, write: target => unpackNode(node, target, context) }
}
