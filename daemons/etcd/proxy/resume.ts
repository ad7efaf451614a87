const TRUE = /^(1|t|true)$/i

/** `isWatch` tells whether the path and query of a request ask for a watch. */
export function isWatch(target: string): boolean {
  return target.startsWith('/v2/keys') && TRUE.test(queryOf(target).get('wait') ?? '')
}

/**
 * `resumedWatch` returns the target with which another member continues a watch that has sent nothing yet. It returns
 * undefined for other requests, and for streams, because a stream that begins in the past ends after one event.
 *
 * @param target the path and query of a GET
 * @param index the X-Etcd-Index of the first member: the watch covers all that came after it
 */
export function resumedWatch(target: string, index: string): string | undefined {
  const query = queryOf(target)
  if (!isWatch(target) || TRUE.test(query.get('stream') ?? '')) return undefined
  if (Number(query.get('waitIndex')) > 0) return target
  if (!/^\d+$/.test(index)) return undefined
  query.set('waitIndex', String(BigInt(index) + 1n))
  return `${target.split('?', 1)[0]}?${query}`
}

function queryOf(target: string): URLSearchParams {
  return new URLSearchParams(target.replace(/^[^?]*/, ''))
}
