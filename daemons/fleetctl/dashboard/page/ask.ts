import { HEARTBEAT_MS, TOKEN_HEADER } from '../shapes.ts'

const RETRY_MS = 2_000
const SILENCE_MS_MAX = 3 * HEARTBEAT_MS
const NO_TOKEN = 401

export interface Reader<T> {
  /** `isFirst` marks the first values of a connection, which replace those of the last. */
  values(values: T[], isFirst: boolean): void
  /** `why` is undefined if fleetctl itself is gone. After `isFinal` there is no other try. */
  lost(why: string | undefined, isFinal: boolean): void
}

class Refusal extends Error {
  isFinal = false
}

/** `ask` returns a good answer of fleetctl. The token is in the fragment, which a browser sends to nobody. */
export async function ask(path: string, signal: AbortSignal): Promise<Response> {
  const token = /^#([0-9a-f]+)$/.exec(location.hash)?.[1] ?? ''
  const answer = await fetch(`api/${path}`, { headers: { [TOKEN_HEADER]: token }, signal })
  if (answer.ok) return answer
  throw Object.assign(new Refusal((await answer.json()).error), { isFinal: answer.status === NO_TOKEN })
}

/** `follow` reads a stream, and opens it again when it ends. EventSource could not send the token. */
export async function follow<T>(path: string, reader: Reader<T>, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const error = await read(path, reader, signal).catch((error: unknown) => error)
    if (signal.aborted) return
    const refusal = error instanceof Refusal ? error : undefined
    reader.lost(refusal?.message, refusal?.isFinal === true)
    if (refusal?.isFinal) return
    await new Promise(resolve => setTimeout(resolve, RETRY_MS))
  }
}

async function read<T>(path: string, reader: Reader<T>, signal: AbortSignal): Promise<void> {
  const ended = new AbortController()
  let timer = setTimeout(() => ended.abort(), SILENCE_MS_MAX)
  try {
    const { body } = await ask(path, AbortSignal.any([signal, ended.signal]))
    const pieces = body!.pipeThrough(new TextDecoderStream()).getReader()
    let [rest, isFirst] = ['', true]
    for (let piece = await pieces.read(); !piece.done; piece = await pieces.read()) {
      clearTimeout(timer)
      timer = setTimeout(() => ended.abort(), SILENCE_MS_MAX)
      const lines = (rest + piece.value).split('\n')
      rest = lines.pop()!
      const values = lines.filter(line => line !== '').map(line => JSON.parse(line))
      const error = values.at(-1)?.error === undefined ? undefined : values.pop().error
      if (values.length > 0) reader.values(values, isFirst)
      isFirst &&= values.length === 0
      if (error !== undefined) throw new Refusal(error)
    }
  } finally {
    clearTimeout(timer)
    ended.abort()
  }
}
