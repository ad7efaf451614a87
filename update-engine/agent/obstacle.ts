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
      return `version ${version} is there, and TARGET wants another one`
    case 'revoked':
      return `version ${version} is revoked`
    case 'rollback-index':
      return `version ${version} is older than what is still let in`
    case 'floor':
      return `version ${version} wants a version between it and this one, which the channel does not offer`
    case 'failed-before': {
      const { reason = 'no reason is known', left } = memory.failed.find(one => one.version === version) ?? {}
      if (left !== undefined) return `version ${version} is not taken again: ${reason}; ${RETRY} takes it`
      return `version ${version} has failed here before (${reason}); ${RETRY} tries it again`
    }
    case 'left':
      return `version ${version} is not taken, because a higher one was left by hand; ${RETRY} takes it`
    case 'wave':
      return `version ${version} is being given out, and this machine has its turn later`
  }
}
