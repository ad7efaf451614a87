import type { Service } from '../revision.ts'
import type { Draft } from './draft.ts'

/** The reason of a service that stops first for no other. */
export const BY_ORDER = 'its update_config says so'

/**
 * `paceOf` says how a service's instances are replaced. `order: stop-first` alone means that two versions never run
 * together. With a `parallelism` below the count the file asks for a rolling update, in which they do.
 */
export function paceOf(
  draft: Draft,
  stopsFirst: string,
): Pick<Service, 'stopsFirst' | 'parallelism' | 'stopsEach'> {
  const { count, isGlobal, isJob, name, context } = draft
  if (draft.parallelism === undefined) return { stopsFirst }
  const parallelism = Math.min(draft.parallelism || count, count)
  const isOnlyOrder = stopsFirst === BY_ORDER
  const isRolling = parallelism < count
  if (isGlobal || isJob || (stopsFirst !== '' && !isOnlyOrder && isRolling)) {
    const why = isGlobal ? 'it is global' : isJob ? 'it is a job' : stopsFirst
    context.report.note(`${name} is replaced all at once, whatever its parallelism: ${why}`)
    return { stopsFirst }
  }
  if (stopsFirst !== '' && !isRolling) return { stopsFirst }
  return { stopsFirst: '', ...(parallelism > 1 && { parallelism }), ...(isOnlyOrder && { stopsEach: true }) }
}
