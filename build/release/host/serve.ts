import { createServer } from '#lib/http/host/server.ts'
import { methodNotAllowed, notFound } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import type { Response } from '#lib/http/response.ts'
import { answerFile, type Sent } from '../../../update-engine/files/host/answer.ts'

export interface Answered {
  method: string
  path: string
  range: string | undefined
  status: number
  /** The size of the body. */
  bytes: number
}

export interface ServeOptions {
  /** By default the server listens on any free port, for this host only. */
  host?: string
  port?: number
  onAnswer?: (answered: Answered) => void
  /** Lets tests imitate a faulty server. Returns true when it handles the request. */
  intercept?: (request: Request, response: Response) => boolean
}

export interface ServedFolder {
  /** The value for `MIRROR`, with a trailing slash. */
  url: string
  close(): Promise<void>
}

const CLOSE_MS = 1000

/**
 * Serves the static files of a release folder, as any web server with ranges would. It is meant for experiments and tests.
 */
export async function serveFolder(folder: string, options: ServeOptions = {}): Promise<ServedFolder> {
  const server = createServer({
    onRequest(request, response) {
      if (options.intercept?.(request, response)) return
      void answer(folder, request, response).then(({ status, bytes }) =>
        options.onAnswer?.({
          method: request.method,
          path: request.decodedPath,
          range: request.header('range'),
          status,
          bytes,
        }),
      )
    },
  })
  const { host = '127.0.0.1', port = 0 } = options
  const bound = await server.listen({ host, port })
  const chosen = 'port' in bound ? bound.port : port
  return { url: `http://${host}:${chosen}/`, close: () => server.close(CLOSE_MS) }
}

async function answer(folder: string, request: Request, response: Response): Promise<Sent> {
  if (request.method !== 'GET' && request.method !== 'HEAD') {
    const { status, headers, body } = methodNotAllowed(['GET', 'HEAD'])
    response.end(status, headers, body)
    return { status, bytes: body.length }
  }
  const sent = await answerFile(folder, request, response)
  if (sent !== undefined) return sent
  const { status, headers, body } = notFound()
  response.end(status, headers, body)
  return { status, bytes: body.length }
}
