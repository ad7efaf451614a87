import { type IncomingMessage, type RequestOptions, request } from 'node:http'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { type Line, WAIT_MS_MAX } from '#lib/apps/shapes.ts'
import { SiteAway } from '../../world.ts'
import { Refusal } from '../refusal.ts'

/** The other daemon may have to start first, on a slow machine. */
const SILENCE_MS_MAX = WAIT_MS_MAX + 65_000

/** `Peer` names another daemon in messages, and says where it listens. */
export type Peer = { name: string } & Pick<RequestOptions, 'host' | 'port' | 'socketPath' | 'signal'>

/** `open` returns the body of a good answer of an appd. @throws SiteAway, Refusal */
export async function open(
  { name, ...where }: Peer,
  method: string,
  path: string,
  body?: object | AsyncIterable<Uint8Array>,
): Promise<IncomingMessage> {
  const isStream = body !== undefined && Symbol.asyncIterator in body
  const headers = { 'Content-Type': isStream ? 'application/x-tar' : 'application/json' }
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    const call = request({ ...where, method, path, headers, agent: false, timeout: SILENCE_MS_MAX }, resolve)
    call.on('error', error => reject(away(name, error)))
    call.on('timeout', () => call.destroy(new Error('it is silent')))
    if (isStream) pipeline(body as AsyncIterable<Uint8Array>, call).catch(() => {})
    else call.end(body && JSON.stringify(body))
  })
  if (answer.statusCode === 200) return answer
  const said = await text(answer).catch(() => '')
  throw failure(
    said.startsWith('{') ? JSON.parse(said).error : { code: 503, message: `${name} gives no answer of appd` },
  )
}

/** `call` returns the result of a call that answers in lines. @throws SiteAway, Refusal */
export async function call<T>(
  peer: Peer,
  path: string,
  body: object,
  progress?: (line: string) => void,
): Promise<T> {
  const input = await open(peer, 'POST', path, body)
  let last: Line<T> | undefined
  try {
    for await (const json of createInterface({ input })) {
      last = JSON.parse(json) as Line<T>
      if ('progress' in last && last.progress !== '') progress?.(last.progress)
    }
  } catch (error) {
    throw away(peer.name, error)
  }
  if (last === undefined || 'progress' in last) throw away(peer.name, new Error('the connection was closed'))
  if ('error' in last) throw failure(last.error)
  return last.result
}

/** `away` turns a failure of the connection into an error after which a caller asks again. */
export function away(name: string, error: unknown): SiteAway {
  return new SiteAway(`appd on ${name} does not answer: ${(error as Error).message}`)
}

function failure({ code, message }: { code: number; message: string }): Error {
  return code === 503 ? new SiteAway(message) : new Refusal(code, message)
}
