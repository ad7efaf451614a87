import { methodNotAllowed, notFound, type Reply, textError } from '#lib/http/reply.ts'
import { type Caller, readMac, readUuid } from './machines.ts'

export type Asked =
  | { kind: 'first' }
  | { kind: 'script' | 'user-data' | 'installed'; caller: Caller }
  | { kind: 'file'; name: string }
  | { kind: 'refused'; reply: Reply }

const FILES = '/files/'

/**
 * Maps an HTTP request to its route.
 *
 * @param files names of the files that may be fetched; there are no others
 */
export function routeOf(method: string, path: string, query: string, files: readonly string[]): Asked {
  const isRead = method === 'GET' || method === 'HEAD'
  if (path === '/installed')
    return method === 'POST'
      ? ofMachine('installed', query)
      : { kind: 'refused', reply: methodNotAllowed(['POST']) }
  const name = path.startsWith(FILES) ? path.slice(FILES.length) : undefined
  const isKnown =
    path === '/boot.ipxe' || path === '/user-data' || (name !== undefined && files.includes(name))
  if (!isKnown) return { kind: 'refused', reply: notFound() }
  if (!isRead) return { kind: 'refused', reply: methodNotAllowed(['GET', 'HEAD']) }
  if (name !== undefined) return { kind: 'file', name }
  if (path === '/user-data') return ofMachine('user-data', query)
  return query === '' ? { kind: 'first' } : ofMachine('script', query)
}

function ofMachine(kind: 'script' | 'user-data' | 'installed', query: string): Asked {
  const words = new URLSearchParams(query)
  const [mac, uuid] = [words.get('mac') ?? '', words.get('uuid') ?? '']
  const known = readMac(mac)
  const caller = known === undefined ? undefined : { mac: known, uuid: readUuid(uuid) }
  if (caller !== undefined && (uuid === '' || caller.uuid !== undefined)) return { kind, caller }
  return {
    kind: 'refused',
    reply: textError(
      400,
      'the query needs a valid mac, as in ?mac=52-54-00-12-34-56, and may have a valid uuid',
    ),
  }
}
