import { createHash } from 'node:crypto'
import type { Channel, Offered } from './channel.ts'
import { compareVersions } from './version.ts'

export interface Chooser {
  running: string
  machineId: string
  /** Milliseconds since 1970. */
  now: number
  /** The highest index of a version that was good here. */
  rollbackIndex: number
  /** Versions that failed on this machine, or elsewhere in the cluster. */
  failed: ReadonlySet<string>
  /** The highest version that a person left here. The machine stays where it was put until a higher one appears. */
  left?: string | undefined
  /** `target` pins an exact version, or a version prefix if it ends with a dot. */
  target?: string | undefined
  /** A user requested the check, so waves are ignored. */
  isOnDemand: boolean
  /** A version lower than the running one may be taken, when `target` names it. */
  allowsDowngrade: boolean
}

export type Obstacle =
  'current' | 'pinned' | 'revoked' | 'rollback-index' | 'floor' | 'failed-before' | 'left' | 'wave'

/** `Choice` holds the release to install, or the obstacle that blocks the highest release. */
export type Choice = { offered: Offered } | { obstacle: Obstacle; version: string } | { obstacle: 'empty' }

const PERMYRIAD = 10_000

/** `placeInLine` returns a machine's roll-out position, 0 to 9999. It differs per version and needs no state. */
export function placeInLine(machineId: string, version: string): number {
  const digest = createHash('sha256').update(`${machineId}\n${version}`).digest()
  return digest.readUInt32BE(0) % PERMYRIAD
}

/** `chooseRelease` returns the highest release that is allowed now, or else the obstacle to the highest release. */
export function chooseRelease(channel: Channel, chooser: Chooser): Choice {
  const sorted = channel.releases.toSorted((a, b) => compareVersions(b.version, a.version))
  let first: Choice | undefined
  for (const offered of sorted) {
    const obstacle = obstacleFor(offered, channel, chooser)
    if (obstacle === undefined) return { offered }
    // Only the first obstacle is kept: releases older than the running one do not explain why there is no update.
    first ??= { obstacle, version: offered.version }
  }
  return first ?? { obstacle: 'empty' }
}

function obstacleFor(offered: Offered, channel: Channel, chooser: Chooser): Obstacle | undefined {
  const { running, target, failed } = chooser
  const order = compareVersions(offered.version, running)
  if (target !== undefined && !isTarget(offered.version, target)) return 'pinned'
  if (order === 0) return 'current'
  if (order < 0 && !(chooser.allowsDowngrade && target !== undefined)) return 'current'
  if (channel.revoked.includes(offered.version)) return 'revoked'
  if (offered.rollbackIndex < Math.max(chooser.rollbackIndex, channel.minRollbackIndex))
    return 'rollback-index'
  if (offered.from !== undefined && compareVersions(running, offered.from) < 0) return 'floor'
  if (failed.has(offered.version)) return 'failed-before'
  if (order > 0 && chooser.left !== undefined && compareVersions(offered.version, chooser.left) <= 0)
    return 'left'
  if (!chooser.isOnDemand && !offered.critical && !isInWave(offered, chooser)) return 'wave'
  return undefined
}

/** `isTarget` checks that a version equals `target`, or starts with it if `target` ends with a dot. */
export function isTarget(version: string, target: string): boolean {
  return target.endsWith('.') ? version.startsWith(target) : version === target
}

function isInWave({ version, waves }: Offered, { machineId, now }: Chooser): boolean {
  if (waves === undefined || waves.length === 0) return true
  const place = placeInLine(machineId, version)
  return waves.some(wave => Date.parse(wave.after) <= now && place < wave.permyriad)
}
