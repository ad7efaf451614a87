import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { AddressInfo } from 'node:net'

/** `Asked` holds a request to a mock server. */
export interface Asked {
  request: IncomingMessage
  response: ServerResponse
  /** The path without its first slash and its query. */
  path: string
  /** The number of this request at this server, from 1. */
  count: number
  /** The file at that path. */
  file: Buffer | undefined
  /** Answers as a good server with these bytes would: with 404, 200, 206 or 416. */
  give(bytes: Buffer | undefined, headers?: Record<string, string>): void
}

/** `Habit` answers the requests of a mock server. */
export type Habit = (asked: Asked) => unknown

/** `Web` holds a mock server that runs. */
export interface Web {
  url: string
  requests: IncomingMessage[]
  close(): void
}

/** `WELL` is the habit of a good server. */
export const WELL: Habit = ({ give, file }) => give(file)

/** `serveFiles` starts a web server on 127.0.0.1 that has these files, and answers by its habit. */
export async function serveFiles(
  files: ReadonlyMap<string, Buffer>,
  habit: Habit = WELL,
  tls?: { cert: string; key: string },
): Promise<Web> {
  const requests: IncomingMessage[] = []
  const listener = (request: IncomingMessage, response: ServerResponse): void => {
    const path = new URL(request.url!, 'http://127.0.0.1').pathname.slice(1)
    const give: Asked['give'] = (bytes, headers = {}) => answer(request, response, bytes, headers)
    habit({ request, response, path, count: requests.push(request), file: files.get(path), give })
  }
  const server = tls ? createSecureServer({ cert: tls.cert, key: tls.key }, listener) : createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    close() {
      server.close()
      server.closeAllConnections()
    },
  }
}

function answer(
  { headers: asked }: IncomingMessage,
  response: ServerResponse,
  bytes: Buffer | undefined,
  headers: Record<string, string>,
): void {
  const [, from, to] = /^bytes=(\d+)-(\d+)$/.exec(asked.range ?? '')?.map(Number) ?? []
  const isReplaced = asked['if-range'] !== undefined && asked['if-range'] !== headers.ETag
  if (bytes === undefined) response.writeHead(404).end('not found')
  else if (from === undefined || isReplaced) response.writeHead(200, headers).end(bytes)
  else if (from >= bytes.length) response.writeHead(416, { 'Content-Range': `bytes */${bytes.length}` }).end()
  else {
    const part = bytes.subarray(from, to! + 1)
    const range = `bytes ${from}-${from + part.length - 1}/${bytes.length}`
    response.writeHead(206, { ...headers, 'Content-Range': range }).end(part)
  }
}
