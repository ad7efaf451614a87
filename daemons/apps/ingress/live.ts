// A running proxy takes holds without a reload. After a reload, the requests that wait and the idle connections stay with
// the old process, which no longer looks names up. It would not find the instances that a drain moves.

import { HELD, SERVERS_MAX } from './servers.ts'

/** `needsReload` tells whether two configurations differ in more than the servers that are held. */
export function needsReload(before: string, after: string): boolean {
  const rest = (config: string): string => config.replaceAll(`${HELD}\n`, '\n')
  return rest(before) !== rest(after)
}

/** `commandsBetween` returns the commands by which a process holds the servers that `after` holds, in short batches. */
export function commandsBetween(before: string, after: string): string[][] {
  const [old, now] = [heldIn(before), heldIn(after)]
  const commands = [...old.symmetricDifference(now)].map(
    server => `set weight ${server} ${now.has(server) ? 0 : 1}`,
  )
  return [...Map.groupBy(commands, (_, at) => Math.floor(at / SERVERS_MAX)).values()]
}

/** Returns the held servers as `BACKEND/SERVER`. */
function heldIn(config: string): Set<string> {
  const held = new Set<string>()
  let backend = ''
  for (const line of config.split('\n')) {
    const [keyword, name = '', count] = line.trim().split(' ')
    if (keyword === 'backend') backend = name
    if (!line.endsWith(HELD)) continue
    if (keyword === 'server') held.add(`${backend}/${name}`)
    else for (let number = 1; number <= Number(count); number++) held.add(`${backend}/${name}${number}`)
  }
  return held
}
