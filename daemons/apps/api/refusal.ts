import { describeFailure, UserError } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'
import { StoreAway } from '../store/store.ts'
import { SiteAway } from '../world.ts'

/** `Refusal` is a `UserError` with the status of its answer. */
export class Refusal extends UserError {
  readonly status: number

  constructor(status: number, message: string, hint?: string) {
    super(message, hint)
    this.status = status
  }
}

/** `failureOf` returns the answer to an expected error, and undefined for a bug. */
export function failureOf(error: unknown): { code: number; message: string } | undefined {
  const away = error instanceof SiteAway || error instanceof StoreAway ? error.message : storeSentence(error)
  if (away !== undefined) return { code: 503, message: away }
  const message = describeFailure(error)
  return message === undefined ? undefined : { code: error instanceof Refusal ? error.status : 422, message }
}
