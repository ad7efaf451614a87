/** Returns the folder that holds an extension's files for /etc. */
export function etcFolder(name: string): string {
  return `usr/share/extensions/${name}/etc`
}

/** Returns the keys that a file of sysctl.d sets, as prefixes for systemd-sysctl: a pattern ends before its first wildcard. */
export function sysctlPrefixes(text: string): string[] {
  return text.split('\n').flatMap(line => {
    const key = /^\s*-?\s*([^\s#;=][^\s=]*)\s*=/.exec(line)?.[1]
    return key === undefined ? [] : [key.replace(/[./][^./]*[*?[].*$/, '')]
  })
}

/** The properties that `wantedUnits` reads. */
export const WANTS_PROPERTIES = 'ActiveState,Wants,Requires'

/** Returns the units that active targets pull in, from the output of `systemctl show`. */
export function wantedUnits(shown: string): Set<string> {
  const active = shown.split('\n\n').filter(target => /^ActiveState=active$/m.test(target))
  const lists = active.flatMap(target => [...target.matchAll(/^(?:Wants|Requires)=(.+)$/gm)])
  // systemctl quotes a name that has a backslash, as those of escaped paths do.
  const unquote = (word: string) => (word.startsWith('"') ? word.slice(1, -1).replaceAll('\\\\', '\\') : word)
  return new Set(lists.flatMap(([, list]) => list!.split(' ').map(unquote)))
}
