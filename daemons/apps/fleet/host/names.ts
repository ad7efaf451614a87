import { request } from '#lib/http/host/client.ts'

const REQUEST_MS_MAX = 3_000

/**
 * `hostNamesFrom` returns a function that asks meshd for the host names of all machines, by ID: fleet knows none. While
 * meshd is away, the last answer counts.
 */
export function hostNamesFrom(socketPath: string): () => Promise<Readonly<Record<string, string>>> {
  let known: Readonly<Record<string, string>> = {}
  const question = {
    method: 'POST',
    url: 'http://meshd/v1/commands',
    body: JSON.stringify({ kind: 'names' }),
  }
  return async () => {
    const answer = await request({ ...question, socketPath, timeoutMs: REQUEST_MS_MAX }).catch(
      () => undefined,
    )
    if (answer?.status === 200) known = JSON.parse(answer.body.toString()).machines
    return known
  }
}
