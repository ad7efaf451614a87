// The troubles and the news of failover.

import { dataText } from '../apps/failover/status.ts'
import type { AppBody } from '../apps/shapes.ts'
import type { Trouble } from './shapes.ts'

/** A failover that is older is no news, as after alerts have been set up. */
const NEWS_MS_MAX = 24 * 3_600_000

/** `failoverTroubles` warns while an app would not fail over. Once its home is down, the trouble of its service says why. */
export function failoverTroubles({ name, phase, home, failover }: AppBody): Trouble[] {
  if (failover?.state !== 'suspended' || phase !== 'running') return []
  return [
    {
      key: `failover ${name}`,
      level: 'warn',
      what: `${name} would not fail over`,
      why: failover.why,
      command: `fleetctl backups ${name}`,
      alert: { source: `app ${name}`, ...(home?.isUp === false && { kind: 'effect' }) },
    },
  ]
}

/** `failoverNews` tells of a failover once its roll-out has ended. If that has failed, its own trouble says why. */
export function failoverNews({ name, phase, failover }: AppBody, now: number): Trouble[] {
  const { last } = failover ?? {}
  if (last === undefined || !['running', 'failed'].includes(phase) || Math.abs(now - last.at) > NEWS_MS_MAX)
    return []
  const { from, to, at } = last
  return [
    {
      key: `failed over ${name} ${at}`,
      level: 'warn',
      what: `${name} has failed over from ${from.name} to ${to.name}${phase === 'failed' ? ', and does not start there' : ''}`,
      why: `${dataText(last, now)}. Later writes stay on ${from.name}, and are listed if that returns`,
      since: at,
      command: `fleetctl backups ${name}`,
    },
  ]
}
