import { reasonOf } from '#lib/apps/images/image.ts'
import type { ContainerState } from '../docker/shapes.ts'

/** `Verdict` is `runs` for a container without a health check, which has yet to show more. */
export type Verdict = 'waits' | 'runs' | 'healthy' | 'ended' | { failure: string }

/** `verdictOf` judges a starting container. One that has ended is judged by its status, whatever its health. */
export function verdictOf(state: ContainerState | undefined): Verdict {
  if (state === undefined) return { failure: 'the container was removed' }
  const { Status, ExitCode, OOMKilled, Health } = state
  if (Status === 'created')
    return state.Error === '' ? 'waits' : { failure: 'Docker could not start the container' }
  if (Status !== 'running' && Status !== 'paused') {
    if (ExitCode === 0) return 'ended'
    return { failure: `the container ended with status ${ExitCode}${OOMKilled ? ', out of memory' : ''}` }
  }
  if (Health?.Status === 'unhealthy')
    return {
      failure: `the container is unhealthy: ${reasonOf(Health.Log?.at(-1)?.Output ?? '') || 'its check failed'}`,
    }
  if (Health?.Status === 'healthy') return 'healthy'
  return Health?.Status === 'starting' ? 'waits' : 'runs'
}
