import { setTimeout as sleep } from 'node:timers/promises'
import { UserError } from '#lib/errors.ts'
import { isTransient, retryAfterMs, withoutSecrets } from '#lib/http/download.ts'
import { ClientAgent } from '#lib/http/host/client.ts'
import { describeBreak, openDownload } from '#lib/http/host/download.ts'
import { proxiesOf } from '#lib/http/proxy.ts'
import { CERTIFICATE_HINT, certificateFault } from '#lib/tls/fault.ts'

/** Tries again when a server is busy or not there yet, as it is while a rack starts. */
const RETRIES = 8
/** The pause doubles from one second up to this, which also bounds what a server can ask for. */
const PAUSE_MS_MAX = 128_000
/** A server that is silent for this long, or slower than this, counts as hung. */
const SILENCE_MS_MAX = 60_000
const BYTES_A_SECOND_MIN = 1024

/** The limit for the response to a report, which is never used. */
const ANSWER_BYTES_MAX = 1 << 16

/** `Pause` waits between attempts. Tests supply their own. */
type Pause = (ms: number) => Promise<unknown>

/** `isAddress` tells a URL from a path. */
export function isAddress(word: string): boolean {
  return /^https?:\/\//i.test(word)
}

/** Fetches a file into memory. The machine's own certificate authorities are trusted for https. @throws UserError */
export async function fetchFile(url: string, bytesMax: number, pause: Pause = sleep): Promise<Buffer> {
  return await withRetries(url, 'GET', bytesMax, pause)
}

/** Reports completion to a URL. @throws UserError */
export async function post(url: string, pause: Pause = sleep): Promise<void> {
  await withRetries(url, 'POST', ANSWER_BYTES_MAX, pause)
}

async function withRetries(url: string, method: string, bytesMax: number, pause: Pause): Promise<Buffer> {
  const place = withoutSecrets(url)
  if (!URL.canParse(url)) throw new UserError(`${place}: invalid URL`)
  const agent = new ClientAgent({ proxyEnvironment: proxiesOf(process.env) })
  try {
    for (let retries = 0; ; retries++) {
      const answer = await attempt(url, method, bytesMax, agent).catch((error: Error) => {
        if (error instanceof UserError) throw new UserError(`${place}: ${error.message}`)
        const fault = certificateFault(error)
        if (fault !== undefined) throw new UserError(`${place}: ${fault}`, CERTIFICATE_HINT)
        return { problem: describeBreak(error), waitMs: 0 }
      })
      if (!('problem' in answer)) return answer
      if (retries === RETRIES) throw new UserError(`${place}: ${answer.problem} (tried ${RETRIES + 1} times)`)
      await pause(Math.min(PAUSE_MS_MAX, Math.max(1000 * 2 ** retries, answer.waitMs)))
    }
  } finally {
    agent.close()
  }
}

/** `attempt` returns the body, or a problem that may pass. */
async function attempt(
  url: string,
  method: string,
  bytesMax: number,
  agent: ClientAgent,
): Promise<Buffer | { problem: string; waitMs: number }> {
  const download = await openDownload(url, {
    method,
    agentFor: target => agent.of(target),
    silenceMs: SILENCE_MS_MAX,
    bytesPerSecondMin: BYTES_A_SECOND_MIN,
  })
  const { status, headers } = download
  if (status >= 200 && status <= 299) return await download.read(bytesMax)
  download.close()
  const problem = `The requested URL returned error: ${status}`
  if (isTransient(status)) return { problem, waitMs: retryAfterMs(headers, Date.now()) }
  throw new UserError(problem)
}
