import { UserError } from '#lib/errors.ts'
import { describeUnknown } from '../release/fields.ts'

/** The parameters of the paths that have any, for GET. */
const PARAMETERS: ReadonlyMap<string, readonly string[]> = new Map([
  [
    'machines',
    ['group', 'state', 'version', 'reason', 'search', 'retired', 'unseenDays', 'sort', 'after', 'limit'],
  ],
  ['activity', ['after', 'limit']],
  ['timeline', ['by', 'from', 'to']],
  ['releases', ['group']],
])
const REMOVAL = ['unseenDays', 'group']
/** Empty, these have a meaning: the first page, and a text that every name contains. */
const MAY_BE_EMPTY = ['after', 'search']

/**
 * Checks the query of a request to the API. An empty parameter counts as absent, as forms send it, but gets a warning:
 * it may be a variable that a script forgot to set.
 *
 * @param path below `/api/v1/`
 * @throws UserError for an unknown or repeated parameter
 */
export function readQuery(
  method: string,
  path: string,
  text: string,
): { query: URLSearchParams; warnings: string[] } {
  const isRemoval = method === 'DELETE' && path === 'machines'
  const known =
    (method === 'GET' || method === 'HEAD' ? PARAMETERS.get(path) : undefined) ?? (isRemoval ? REMOVAL : [])
  const given = new URLSearchParams(text)
  const unknown = describeUnknown('parameter', [...new Set(given.keys())], known)
  if (unknown !== undefined) throw new UserError(`the query: ${unknown}`)
  const query = new URLSearchParams()
  const warnings: string[] = []
  for (const name of known) {
    const [value, ...more] = given.getAll(name)
    if (more.length > 0) throw new UserError(`the query: ${name} is given twice, and takes one value`)
    // An unset variable must not turn the removal in one group into one in all.
    if (value === '' && isRemoval) throw new UserError(`the query: ${name} is empty`)
    if (value) query.set(name, value)
    else if (value === '' && !MAY_BE_EMPTY.includes(name)) warnings.push(`${name} is empty, and was ignored`)
  }
  return { query, warnings }
}
