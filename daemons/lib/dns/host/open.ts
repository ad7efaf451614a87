import { ClientAgent, ClientError, request } from '../../http/host/client.ts'
import { jsonIn } from '../../object.ts'
import { systemClock as clock } from '../../time/host/clock.ts'
import { type Account, PROVIDERS } from '../account.ts'
import { openCloudflare } from '../cloudflare.ts'
import { openHetzner } from '../hetzner.ts'
import { type Call, type Provider, ProviderError } from '../provider.ts'
import { failure } from '../replies.ts'

const ANSWER_MS_MAX = 20_000
/** A page of 5,000 records has about 2 MB. */
const BODY_BYTES_MAX = 16 * 1024 * 1024
const CLIENTS = { cloudflare: openCloudflare, hetzner: openHetzner }

/** `openProvider` returns the client of an account. Once the signal aborts, its calls fail as `down`. */
export function openProvider(account: Account, signal?: AbortSignal): Provider & Disposable {
  const { title, api } = PROVIDERS[account.provider]
  const agent = new ClientAgent({ proxyEnvironment: process.env })
  const call: Call = async (method, path, body) => {
    if (signal?.aborted) throw new ProviderError('down', `${title} does not answer in time`)
    const reply = await request({
      ...{ url: (account.api ?? api) + path, method, agent, signal },
      headers: { authorization: `Bearer ${account.token}`, 'content-type': 'application/json' },
      ...(body !== undefined && { body: JSON.stringify(body) }),
      timeoutMs: ANSWER_MS_MAX,
      bodyBytesMax: BODY_BYTES_MAX,
    }).catch(error => {
      if (!(error instanceof ClientError)) throw error
      if (error.kind === 'aborted') throw failure('down', `${title} does not answer in time`)
      // If all addresses of a host fail, Node gives no message.
      throw failure('down', `${title} does not answer: ${error.message || error.code}`)
    })
    // An error may quote the request, and then goes into the journal and into alerts.
    return { ...reply, body: jsonIn(reply.body.toString().replaceAll(account.token, '…')) }
  }
  const sleep = (ms: number): Promise<void> => clock.sleep(ms, signal)
  const provider = CLIENTS[account.provider]({ call, sleep, now: Date.now })
  return { ...provider, [Symbol.dispose]: () => agent.close() }
}
