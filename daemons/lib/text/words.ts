/** `counted` returns `1 app` or `2 apps`. */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** `clockText` returns `14:21`, with the date if that is not the day of `now`. Both are in UTC. */
export function clockText(at: number, now: number): string {
  const [then, today] = [new Date(at).toJSON(), new Date(now).toJSON()]
  // A date that is out of range has no JSON.
  if (then === null) return 'an unknown time'
  return then.slice(0, 10) === today.slice(0, 10) ? then.slice(11, 16) : then.slice(0, 16).replace('T', ' ')
}
