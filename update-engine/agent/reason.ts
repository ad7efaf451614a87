/**
 * `shortenReason` cuts a reason to `max` characters. A reason has one line that says what failed, followed by log
 * lines. If not all of them fit, the newest are kept, because they show how it ended.
 */
export function shortenReason(reason: string, max: number): string {
  if (reason.length <= max) return reason
  const [first = '', ...log] = reason.split('\n')
  let text = ''
  for (const line of log.toReversed()) {
    const more = `\n${line}${text}`
    if (first.length + more.length > max) break
    text = more
  }
  return `${first}${text}`.slice(0, max).toWellFormed()
}
