import type { ApiReply, ApiStream, ApiTransport, Io } from '../io.ts'

export interface Patience {
  io: Pick<Io, 'now' | 'sleep'>
  /** The user's timeout for one request; 0 means no limit. */
  timeoutMs: number
}

/** Service Unavailable. With a Retry-After header, the refusal is temporary. */
const UNAVAILABLE = 503
/** The limit on retrying, even if the user sets no timeout. */
const TRYING_MS_MAX = 60_000
/** The longest pause before a retry. If the server asks for more, the client gives up. */
const PAUSE_MS_MAX = 10_000

/**
 * `patientApi` retries requests that the API refuses temporarily, as when its store is slow, until the request timeout
 * is over. That is safe: the API refuses before it has done anything, and PUT, DELETE and GET are all idempotent.
 */
export function patientApi(transport: ApiTransport, { io, timeoutMs }: Patience): ApiTransport {
  const tryingMs = timeoutMs === 0 ? TRYING_MS_MAX : Math.min(timeoutMs, TRYING_MS_MAX)
  const patiently = async <T extends ApiReply | ApiStream>(ask: () => Promise<T>): Promise<T> => {
    const endMs = io.now() + tryingMs
    for (;;) {
      const reply = await ask()
      const pauseMs = reply.status === UNAVAILABLE ? pauseOf(reply.retryAfter) : undefined
      if (pauseMs === undefined || io.now() + pauseMs >= endMs) return reply
      // Drain the response, or it keeps its connection open.
      if ('lines' in reply) for await (const _ of reply.lines);
      await io.sleep(pauseMs)
    }
  }
  return {
    request: async (method, path, body) => await patiently(() => transport.request(method, path, body)),
    stream: async path => await patiently(() => transport.stream(path)),
    close: () => transport.close(),
  }
}

/**
 * `pauseOf` converts the seconds of Retry-After (RFC 9110 10.2.3) to milliseconds. It returns undefined for a missing
 * header, too long a pause, or a date, which no fleetd sends.
 */
function pauseOf(retryAfter: string | undefined): number | undefined {
  if (retryAfter === undefined || !/^\d{1,5}$/.test(retryAfter)) return undefined
  const pauseMs = Number(retryAfter) * 1000
  return pauseMs <= PAUSE_MS_MAX ? pauseMs : undefined
}
