/** The last day of security fixes by major line, from `schedule.json` of the Node project's repository `Release`. */
const END_OF_SUPPORT: Readonly<Record<string, string>> = {
  22: '2027-04-30',
  24: '2028-04-30',
  26: '2029-04-30',
}

/** Orders two versions of Node, as `sort` wants it. */
export function compareNodeVersions(a: string, b: string): number {
  const others = b.split('.')
  const differences = a.split('.').map((part, at) => Number(part) - Number(others[at]))
  return differences.find(difference => difference !== 0) ?? 0
}

/** The major line of a version, such as `24`. */
export function lineOf(version: string): string {
  return version.split('.')[0]!
}

/** Whether `version` is a later release of the major line of `base`. */
export function isLaterInLine(version: string, base: string): boolean {
  return lineOf(version) === lineOf(base) && compareNodeVersions(version, base) > 0
}

/** The last day on which a version's line gets security fixes, as `2028-04-30`; undefined for an unknown line. */
export function nodeEndOfSupport(version: string): string | undefined {
  return END_OF_SUPPORT[lineOf(version)]
}
