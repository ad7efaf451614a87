import { createHash } from 'node:crypto'
import { FakeMirror } from './mirror.ts'

const PATH = /^\/archive\/(debian|debian-security)\/(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\/(pool\/.+)$/

/** Gives the file that an archive had at a time, in seconds since the epoch. */
export type History = (archive: string, time: number, path: string) => Promise<Buffer | undefined>

/** A mock of Debian's snapshot service. Like the real one it redirects a path in an archive to a file named by its SHA-1. */
export async function startSnapshot(history: History): Promise<FakeMirror> {
  const service = await FakeMirror.start()
  service.files.set('/archive/debian/', Buffer.from('a list of years'))
  service.trick = (request, response) => {
    const match = PATH.exec(decodeURIComponent(request.url ?? ''))
    if (match === null) return false
    const [, archive, year, month, day, hour, minute, second, path] = match
    const time = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`) / 1000
    history(archive!, time, path!).then(
      bytes => {
        if (bytes === undefined) return response.writeHead(404).end()
        const location = `/file/${createHash('sha1').update(bytes).digest('hex')}`
        service.files.set(location, bytes)
        return response.writeHead(302, { location }).end()
      },
      () => response.writeHead(502).end(),
    )
    return true
  }
  return service
}
