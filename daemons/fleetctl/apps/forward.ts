// What `fleetctl port-forward` decides.

import type { AppBody, ServiceBody } from '#lib/apps/shapes.ts'
import { Failure } from '../io.ts'

/** Each that is down costs a timeout of ssh. */
const WAYS_MAX = 5
const PORT_MAX = 65535

export interface PortPair {
  /** 0 for any that is free. */
  local: number
  remote: number
}

/** `Gateway` is a machine through which a service can be reached. */
export interface Gateway {
  id: string
  name: string
  ip: string
}

/** `pairsIn` reads `[LOCAL:]PORT...`. @throws Failure */
export function pairsIn(words: readonly string[]): PortPair[] {
  const pairs = words.map(word => {
    const [, local, remote = '0'] = /^(?:(\d{0,5}):)?(\d{1,5})(?:\/tcp)?$/.exec(word) ?? []
    const pair = { local: Number(local ?? remote), remote: Number(remote) }
    if (pair.remote > 0 && Math.max(pair.local, pair.remote) <= PORT_MAX) return pair
    throw new Failure(
      `${JSON.stringify(word)} is not [LOCAL:]PORT; write such as 15432:5432, for TCP on 127.0.0.1`,
      2,
    )
  })
  const twice = pairs.find(({ local }, at) => local > 0 && pairs.findIndex(one => one.local === local) < at)
  if (twice !== undefined) throw new Failure(`the local port ${twice.local} is given twice`, 2)
  return pairs
}

/** `clusterName` returns the name that each machine resolves to the service's healthy instances. @throws Failure */
export function clusterName(app: string, service: string): string {
  // The name goes into an argument of ssh, and the mesh has none with more labels.
  if (/^[\w-]+(\.[\w-]+)?$/.test(service) && /^[\w-]+$/.test(app))
    return `${service}.${app}.cluster.internal`.toLowerCase()
  throw new Failure(`${JSON.stringify(service)} has no name in the cluster; give it one with fewer dots`)
}

/** `waysTo` lists the machines to try. Those on which the service runs come first, since they save a hop. */
export function waysTo(app: AppBody, service: ServiceBody, others: readonly Gateway[]): Gateway[] {
  const serving = ({ instances }: ServiceBody): Gateway[] =>
    instances.flatMap(({ state, machine }) => (state === 'passed' && machine ? [machine] : []))
  const all = [...serving(service), ...app.services.flatMap(serving), ...others].filter(({ ip }) => ip !== '')
  return all.filter(({ id }, at) => all.findIndex(one => one.id === id) === at).slice(0, WAYS_MAX)
}

/** `whyRefused` explains why a machine could not connect to the service, from the words of ssh or of Node. */
export function whyRefused(app: string, service: string, said: string): string {
  if (/refused/i.test(said))
    return `${service} refuses the connection; check the port, and that it listens on 0.0.0.0 in its container`
  if (/name|address associated|ENOTFOUND|EAI_/i.test(said))
    return `no instance of ${service} runs now; see fleetctl apps ${app}`
  return `${service} cannot be reached (${said}); see fleetctl apps ${app}`
}
