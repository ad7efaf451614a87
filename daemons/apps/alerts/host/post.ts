import { ClientAgent, ClientError, openLines } from '#lib/http/host/client.ts'
import type { Post } from '../message.ts'
import type { Hook } from '../settings.ts'

const ANSWER_MS_MAX = 10_000

/**
 * `send` posts a message, or without one sends a GET. It returns why that failed, in words that have no more of the
 * URL than its host. The body of an answer is not read: it may quote the URL.
 */
export async function send({ url }: Hook, post?: Post, signal?: AbortSignal): Promise<string | undefined> {
  const agent = new ClientAgent({ proxyEnvironment: process.env })
  try {
    const content = post && { method: 'POST', ...post }
    const { status, close } = await openLines({ url, ...content, agent, signal, timeoutMs: ANSWER_MS_MAX })
    close()
    if (status >= 200 && status < 300) return undefined
    return `it answers with status ${status}${status >= 300 && status < 400 ? ', and redirects are not followed' : ''}`
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    // If all addresses of a host fail, Node gives no message. OpenSSL gives several lines.
    return error.code === 'EPROTO'
      ? 'it does not speak TLS'
      : error.message || (error.code ?? 'it cannot be reached')
  } finally {
    agent.close()
  }
}
