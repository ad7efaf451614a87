/** The most distinct problems that a sentence names. Further ones are only counted. */
const PROBLEMS_NAMED_MAX = 4

/**
 * `sentenceOf` says why no machine can run a unit, in one sentence for people.
 *
 * @param problems one for each machine, worded like `runs a.service, with which it conflicts`
 */
export function sentenceOf(problems: readonly string[]): string {
  if (problems.length === 0) return 'no machine is in the cluster'
  const counts = new Map<string, number>()
  for (const problem of problems) counts.set(problem, (counts.get(problem) ?? 0) + 1)
  const sorted = [...counts].sort(([a, x], [b, y]) => y - x || (a < b ? -1 : 1))
  const named = sorted.slice(0, PROBLEMS_NAMED_MAX).map(([problem, count]) => `${machines(count)} ${problem}`)
  const rest = sorted.slice(PROBLEMS_NAMED_MAX).reduce((sum, [, count]) => sum + count, 0)
  if (rest > 0) named.push(`${rest} for other reasons`)
  return `no machine can run it: ${named.join('; ')}`
}

function machines(count: number): string {
  return count === 1 ? '1 machine' : `each of ${count} machines`
}
