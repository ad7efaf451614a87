import { parseDependencies, parseProvides } from '../deb/dependency.ts'

/** A package of an extension, with the fields of its control file. */
export interface Described {
  package: { name: string }
  control: Record<string, string>
}

/** Returns the shortest chain of dependencies from a wanted package to each package: `cifs-utils`, `python3`, …. */
export function chainsOf(wanted: readonly string[], packages: readonly Described[]): Map<string, string[]> {
  const byName = new Map<string, Described>()
  for (const one of packages)
    for (const { name } of parseProvides(one.control.Provides)) byName.set(name, one)
  for (const one of packages) byName.set(one.package.name, one)
  // The map grows while it is walked, breadth first.
  const chains = new Map(wanted.map(name => [name, [name]]))
  for (const [name, chain] of chains) {
    const control = byName.get(name)?.control ?? {}
    for (const dependency of [control['Pre-Depends'], control.Depends].flatMap(parseDependencies).flat()) {
      const next = byName.get(dependency.name)?.package.name
      if (next !== undefined && !chains.has(next)) chains.set(next, [...chain, next])
    }
  }
  return chains
}

/** Says how a package that nobody asked for came into an extension, and how to leave it out. */
export function adviceFor(
  name: string,
  wanted: readonly string[],
  packages: readonly Described[],
): string | undefined {
  const [by, brought] = chainsOf(wanted, packages).get(name) ?? []
  return (
    brought && `${by} brought ${brought}: name ${brought} in "exclude" of the recipe if you can do without it`
  )
}
