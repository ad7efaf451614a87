/** `Listing` is the answer to the mesh's `GET /v1/instances`. It has the running containers of all machines. */
export interface Listing {
  rev: string
  instances: { names: string[]; address: string; container: string; machine: string; state: string }[]
}

/** `outdatedIn` returns the IDs of a machine's containers for which another service of their app has new addresses. */
export function outdatedIn(before: Listing, now: Listing, machineId: string): string[] {
  const [old, fresh] = [healthyIn(before), healthyIn(now)]
  const changed = [...old.symmetricDifference(fresh)].map(pair => pair.split(' ')[0]!)
  const byApp = Map.groupBy(new Set(changed), appOf)
  return now.instances
    .filter(({ machine }) => machine === machineId)
    .filter(({ names }) => byApp.get(appOf(names[0] ?? ''))?.some(name => !names.includes(name)))
    .map(({ container }) => container)
}

function healthyIn({ instances }: Listing): Set<string> {
  const healthy = instances.filter(({ state }) => state === 'healthy')
  return new Set(healthy.flatMap(({ names, address }) => names.map(name => `${name} ${address}`)))
}

function appOf(name: string): string {
  return name.slice(name.lastIndexOf('.') + 1)
}
