import { DEFAULT_LIMITS } from '#lib/http/limits.ts'
import type { V3Settings } from '../config/v3.ts'

/** As in the original, a message may exceed `--max-request-bytes` by this much, and is then refused by etcd's own error. */
const MESSAGE_MARGIN_BYTES = 512 * 1024
/** Base64 makes bytes a third longer, and JSON adds the names of the fields. */
const JSON_GROWTH = 1.5

/** `messageBytesMax` returns the size above which a v3 request is refused unread. */
export function messageBytesMax({ requestBytesMax }: V3Settings): number {
  return requestBytesMax + MESSAGE_MARGIN_BYTES
}

/** `bodyBytesMax` returns the limit for the body of a request to the client port. */
export function bodyBytesMax(path: string, settings: V3Settings): number {
  const ofGateway = path.startsWith('/v3') ? Math.ceil(messageBytesMax(settings) * JSON_GROWTH) : 0
  return Math.max(DEFAULT_LIMITS.bodyBytesMax, ofGateway)
}
