import type { Choice } from '../release/choice.ts'
import type { Memory } from './memory.ts'

const RETRY = 'update_engine_client -update -retry'

/** `describeObstacle` says why there is no update, in words. */
export function describeObstacle(choice: Exclude<Choice, { offered: unknown }>, memory: Memory): string {
  if (choice.obstacle === 'empty') return 'the channel offers no release'
  const { obstacle, version } = choice
  switch (obstacle) {
    case 'current':
      return 'this is the newest version'
    case 'pinned':
      return `version ${version} is available, but does not match TARGET`
    case 'revoked':
      return `version ${version} is revoked`
    case 'rollback-index':
      return `version ${version} is below this machine's rollback index`
    case 'floor':
      return `version ${version} requires an intermediate version, which the channel does not offer`
    case 'failed-before': {
      const { reason = 'no reason is known', left } = memory.failed.find(one => one.version === version) ?? {}
      if (left !== undefined) return `version ${version} is not taken again: ${reason}; ${RETRY} takes it`
      return `version ${version} has failed here before (${reason}); ${RETRY} tries it again`
    }
    case 'left':
      return `version ${version} is not taken, because a higher one was left by hand; ${RETRY} takes it`
    case 'wave':
      return `version ${version} is being rolled out, and this machine's wave has not started`
  }
}
