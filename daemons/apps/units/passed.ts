import { reasonOf } from '#lib/apps/images/image.ts'
import type { Service } from '#lib/apps/revision.ts'
import { PORT_CLOSED, UNHEALTHY } from '#lib/apps/status/lines.ts'
import type { ContainerState } from '../docker/shapes.ts'

const PORTS_SHOWN = 5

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
    return { failure: `the container exited with status ${ExitCode}${OOMKilled ? ', out of memory' : ''}` }
  }
  // A failure would make the unit stop the container, and a recovery that outlasts its check would never end.
  if (Health?.Status === 'unhealthy') return 'waits'
  if (Health?.Status === 'healthy') return 'healthy'
  return Health?.Status === 'starting' ? 'waits' : 'runs'
}

/** `healthLine` returns the check's last output for the unit's journal, if the container is unhealthy. */
export function healthLine(state: ContainerState): string | undefined {
  const output = checkOutput(state)
  return output && `${UNHEALTHY}: ${output}`
}

/** `checkOutput` returns the last output of the check as one line, if the container is unhealthy. */
export function checkOutput({ Health }: ContainerState): string | undefined {
  if (Health?.Status !== 'unhealthy') return undefined
  return reasonOf(Health.Log?.at(-1)?.Output ?? '') || 'its check failed'
}

/** `closedLine` names the ports that a container should open, those that it has opened, and the way out. */
export function closedLine({ readyPorts, arePortsOptional }: Service, open: readonly string[]): string {
  const found = open.length === 0 ? 'on no port' : `on ${open.slice(0, PORTS_SHOWN).join(', ')}`
  const wayOut = arePortsOptional
    ? 'It counts as healthy without that after a minute'
    : 'If it never will, correct ports: or --route, or give the service a healthcheck'
  return `${PORT_CLOSED} ${readyPorts.slice(0, PORTS_SHOWN).join(' or ')} accepts connections from outside the container, which listens ${found}. ${wayOut}`
}
