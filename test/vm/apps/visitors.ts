import type { PublicCluster } from './public.ts'

const EACH_MS = 1000

export interface Tally {
  requests: number
  /** The different bodies of good answers, in the order in which they first came. */
  bodies: string[]
  failures: string[]
  longestMs: number
}

/**
 * `underVisits` asks the living machines for a URL in turn while `work` runs. Each request has its own connection, is
 * never repeated, and begins without waiting for those before it.
 */
export async function underVisits(
  cluster: Pick<PublicCluster, 'alive' | 'visit'>,
  url: string,
  work: () => Promise<unknown>,
): Promise<Tally> {
  const tally: Tally = { requests: 0, bodies: [], failures: [], longestMs: 0 }
  const ask = async (): Promise<void> => {
    const machine = cluster.alive[tally.requests++ % cluster.alive.length]!
    const began = new Date()
    const { status, body } = await cluster
      .visit(url, machine)
      .catch(error => ({ status: 0, body: `${error}` }))
    const ms = Date.now() - began.getTime()
    tally.longestMs = Math.max(tally.longestMs, ms)
    if (status !== 200)
      tally.failures.push(`${began.toISOString()} ${machine}: ${status || body} after ${ms} ms`)
    else if (!tally.bodies.includes(body.trim())) tally.bodies.push(body.trim())
  }
  const asked = [ask()]
  const timer = setInterval(() => asked.push(ask()), EACH_MS)
  await work().finally(() => clearInterval(timer))
  await Promise.all(asked)
  return tally
}

/** `tallyLine` sums a tally up. */
export function tallyLine({ requests, failures, longestMs }: Tally): string {
  return `${requests} requests, ${failures.length} failed; the longest took ${(longestMs / 1000).toFixed(1)} s`
}
