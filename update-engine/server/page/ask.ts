import { parseVisible } from './visible.ts'

/** A slower server counts as unreachable. */
const ANSWER_MS = 15_000

/** The server rejected a request, with a message. */
export class Refusal extends Error {
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** `aheadMs` says how far the server's clock is ahead of the browser's. The page shows server time. */
let aheadMs = 0

/** Now, by the clock of the server. */
export function now(): number {
  return Date.now() + aheadMs
}

/**
 * Asks the server's API.
 *
 * @param path below `/api/v1/`
 * @param body what is posted, as JSON; without it, it is a GET
 * @param method in place of that
 * @throws Refusal when the server says no, TypeError or a DOMException when it does not answer
 */
export async function ask<T>(
  path: string,
  body?: unknown,
  signal?: AbortSignal,
  method: string = body === undefined ? 'GET' : 'POST',
): Promise<T> {
  const deadline = AbortSignal.timeout(ANSWER_MS)
  const answer = await fetch(`api/v1/${path}`, {
    method,
    signal: signal === undefined ? deadline : AbortSignal.any([signal, deadline]),
    ...(body === undefined
      ? {}
      : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  })
  const date = Date.parse(answer.headers.get('date') ?? '')
  if (!Number.isNaN(date)) setClock(date)
  const value = await answer
    .text()
    .then(parseVisible)
    .catch(() => undefined)
  if (answer.ok && value !== undefined) return value as T
  const sentence = (value as { error?: unknown } | undefined)?.error
  throw new Refusal(
    answer.status,
    typeof sentence === 'string' ? sentence : `the server answered ${answer.status}`,
  )
}

/** The sentence for an error of `ask`. */
export function sentenceOf(error: unknown): string {
  return error instanceof Refusal ? error.message : 'the server does not answer'
}

/** Small differences are ignored, because the header only has whole seconds. */
function setClock(serverMs: number): void {
  const difference = serverMs - Date.now()
  aheadMs = Math.abs(difference) < 2_000 ? 0 : difference
}
