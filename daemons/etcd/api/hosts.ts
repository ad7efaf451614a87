import { type Reply, textError } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'

const PORT = /:\d+$/

/** `hostRefusal` applies `--host-whitelist`, but not under TLS: by accepting the certificate, the client confirmed the host. */
export function hostRefusal(whitelist: readonly string[], request: Request): Reply | undefined {
  if (whitelist.length === 0 || whitelist.includes('*') || request.peer?.isEncrypted === true)
    return undefined
  const host = (request.header('host') ?? '').replace(PORT, '')
  return whitelist.includes(host) ? undefined : textError(421, 'unmatched host header')
}
