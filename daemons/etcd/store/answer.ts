import { RAFT_INTERNAL, renderError, StoreError, statusOfError } from './errors.ts'
import { type Event, statusOfEvent } from './event.ts'
import { LISTING_CHARS_MAX, renderAction, renderEvent, renderGet } from './render.ts'
import type { ReadRequest } from './request.ts'
import type { Store } from './store.ts'

/** `Answer` holds a response to a client, except for the cluster and Raft headers. */
export interface Answer {
  status: number
  /** The value of X-Etcd-Index. */
  index: number
  /** An error is sent without the Raft headers. */
  isError: boolean
  /** JSON with its line end. */
  body: string
}

/** The answer to a change: what applying it gave. The times are those of `renderEvent`. */
export function answerWrite(
  result: Event | StoreError,
  noValueOnSuccess: boolean,
  nowMs: number,
  aheadMs = 0,
): Answer {
  if (result instanceof StoreError) return answerError(result)
  const body = noValueOnSuccess ? renderAction(result) : renderEvent(result, nowMs, aheadMs)
  return { status: statusOfEvent(result), index: result.index, isError: false, body }
}

/** The answer to a read of the store as it is. */
export function answerRead(store: Store, request: ReadRequest, nowMs: number, aheadMs = 0): Answer {
  const node = store.read(request.path)
  if (node instanceof StoreError) return answerError(node)
  const body = renderGet(request.path, node, request, nowMs, aheadMs)
  if (body === undefined) {
    const cause = `etcdserver: the listing is longer than ${LISTING_CHARS_MAX} characters; ask for less of it`
    return answerError(new StoreError(RAFT_INTERNAL, cause, store.index))
  }
  return { status: 200, index: store.index, isError: false, body }
}

/** `answerError` builds the answer to a request that was refused, by the store or earlier. */
export function answerError(error: StoreError): Answer {
  return { status: statusOfError(error), index: error.index, isError: true, body: renderError(error) }
}
