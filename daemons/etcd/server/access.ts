import { notFound, type Reply } from '#lib/http/reply.ts'
import type { Request } from '#lib/http/request.ts'
import { hostRefusal } from '../api/hosts.ts'
import type { Config } from '../config/config.ts'

const V2 = /^\/v2(\/|$)/
const GATEWAY = /^\/v3(beta)?\//

/** `accessRefusal` answers the requests that the settings forbid, for members and proxies alike. */
export function accessRefusal(config: Config, request: Request): Reply | undefined {
  const path = request.decodedPath
  const isOff =
    (config.servesV2 === false && V2.test(path)) || (config.v3?.hasGateway === false && GATEWAY.test(path))
  return hostRefusal(config.hostWhitelist, request) ?? (isOff ? notFound() : undefined)
}
