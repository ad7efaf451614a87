import { jsonRequest } from '../request.ts'
import type { Member } from '../types.ts'
import type { EtcdClient } from './client.ts'

/**
 * `checkMember` asks one member, and returns its lines of `etcdctl cluster-health`. The original had no limit
 * of time here, so a member that hung held up the answer.
 */
export async function checkMember(
  client: EtcdClient,
  { id, clientURLs }: Member,
  timeoutMs: number,
  interrupted: AbortSignal,
): Promise<{ well: boolean; lines: string; answer?: { reason: string } }> {
  if (clientURLs.length === 0)
    return { well: false, lines: `member ${id} is unreachable: no available published client urls\n` }
  let lines = ''
  for (const url of clientURLs) {
    const signal =
      timeoutMs > 0 ? AbortSignal.any([interrupted, AbortSignal.timeout(timeoutMs)]) : interrupted
    try {
      const { body } = await client.performAt(url, jsonRequest('GET', '/health'), signal)
      const { well, reason } = readHealth(body)
      const word = well ? 'healthy' : 'unhealthy'
      const why = well || reason === '' ? '' : ` (${reason})`
      return {
        well,
        lines: `${lines}member ${id} is ${word}: got ${word} result from ${url}${why}\n`,
        answer: { reason },
      }
    } catch (error) {
      lines += `failed to check the health of member ${id} on ${url}: ${describe(url, error)}\n`
    }
  }
  return {
    well: false,
    lines: `${lines}member ${id} is unreachable: [${clientURLs.join(' ')}] are all unreachable\n`,
  }
}

/** The answer is the string "true" since 2.1, and was the boolean before. */
function readHealth(body: string): { well: boolean; reason: string } {
  const { health, reason } = (JSON.parse(body) ?? {}) as { health?: unknown; reason?: unknown }
  return {
    well: health === 'true' || health === true,
    // The reason goes to a terminal, and must stay on its line.
    reason: typeof reason === 'string' ? reason.replaceAll(/[^\x20-\x7e]/g, '?') : '',
  }
}

function describe(url: string, error: unknown): string {
  if (error instanceof SyntaxError) return error.message
  const message = error instanceof Error ? error.message : String(error)
  const timeout = error instanceof Error && error.name === 'TimeoutError'
  return `Get "${url}/health": ${timeout ? 'context deadline exceeded' : message}`
}

/** `verdictLine` returns the last line of the report. */
export function verdictLine(healthy: number, all: number): string {
  if (healthy === all) return 'cluster is healthy\n'
  return `cluster is ${healthy === 0 ? 'unavailable' : 'degraded'}\n`
}
