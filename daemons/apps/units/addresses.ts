/** `Listing` is the answer to the mesh's `GET /v1/instances`. It has the running containers of all machines. */
export interface Listing {
  rev: string
  instances: {
    names: string[]
    address: string
    container: string
    machine: string
    state: string
    network?: string
    others?: Record<string, string>
  }[]
}

type Instance = Listing['instances'][number]

/** `unreachableIn` returns the machines that have containers, none of which can be reached. */
export function unreachableIn({ instances }: Listing): Set<string> {
  const machinesOf = (some: Instance[]): Set<string> => new Set(some.map(({ machine }) => machine))
  return machinesOf(instances).difference(
    machinesOf(instances.filter(({ state }) => state !== 'unreachable')),
  )
}

/** `outdatedIn` returns the IDs of a machine's containers for which a name of their app or networks has new addresses. */
export function outdatedIn(before: Listing, now: Listing, machineId: string): string[] {
  const changed = [...answersIn(before, machineId).symmetricDifference(answersIn(now, machineId))].map(line =>
    line.split(' '),
  )
  const byScope = Map.groupBy(changed, ([scope]) => scope)
  const isOutdated = (one: Instance): boolean =>
    scopesOf(one).some(scope => byScope.get(scope)?.some(([, name]) => !one.names.includes(name!)))
  return now.instances
    .filter(one => one.machine === machineId && isOutdated(one))
    .map(({ container }) => container)
}

/**
 * Returns `SCOPE NAME ADDRESS` for each answer of the mesh: the healthy instances of a name, else those that run. Docker
 * answers the host name of each container of this machine itself, so those count in any state, once more.
 */
function answersIn({ instances }: Listing, machineId: string): Set<string> {
  const healthy = new Set(instances.flatMap(({ state, names }) => (state === 'healthy' ? names : [])))
  const isGiven = ({ state }: Instance, name: string): boolean =>
    healthy.has(name) ? state === 'healthy' : state === 'starting' || state === 'unhealthy'
  const local = instances
    .filter(({ machine }) => machine === machineId)
    .flatMap(one => scopesOf(one).map(scope => `${scope} ${one.names[0]} ${one.container}`))
  const given = instances.flatMap(one =>
    one.names
      .filter(name => isGiven(one, name))
      .flatMap(name => scopesOf(one).map(scope => `${scope} ${name} ${one.others?.[scope] ?? one.address}`)),
  )
  return new Set([...given, ...local])
}

/** An app's own network has its name, which also covers its containers that have the host's network. */
function scopesOf({ names: [name = ''], network, others = {} }: Instance): string[] {
  const own = network === undefined || network === 'host' ? name.slice(name.lastIndexOf('.') + 1) : network
  return [own, ...Object.keys(others)]
}
