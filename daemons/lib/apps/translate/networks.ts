import type { Revision } from '../revision.ts'
import { type Draft, keepAllAtHome } from './draft.ts'
import { type Field, type Keys, skip } from './field.ts'

/** The mesh takes this many names from the label `orlop.name`. */
const MESH_NAMES_MAX = 8
const MESH_NAME = /^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})?$/
const DOMAIN = 'cluster.internal'

export const DOCKER_NAME = /^[A-Za-z0-9][\w.-]{0,254}$/
/** Docker gives these names of networks a meaning of its own. */
export const DOCKER_NETWORKS: readonly string[] = ['host', 'none', 'bridge', 'default']

function refuseAddress(field: Field): void {
  field.refuse('an instance gets its address from the machine that runs it', "Use the service's name")
}

const ATTACHMENT_KEYS: Keys<Draft> = {
  aliases: (field, draft) => {
    draft.names = draft.names.concat(field.texts())
  },
  ipv4_address: refuseAddress,
  ipv6_address: refuseAddress,
}

/** `readNetworkMode` reads the key `network_mode`. */
export function readNetworkMode(field: Field, draft: Draft): void {
  const mode = field.text()
  if (mode === 'host' || mode === 'none') draft.networkMode = mode
  else if (/^(service|container):/.test(mode))
    field.refuse(
      `a container cannot have the network of another, which may run on another machine. Without the key they share no localhost, and its traffic does not pass through ${mode.replace(/^\w+:/, '')}, as it must for a VPN`,
      "The two reach each other by their services' names: use those in place of localhost, and then take the key out in a second file, by !reset",
    )
  else if (mode !== 'bridge' && mode !== 'default')
    field.refuse('it can only be host, none or bridge', 'Name a network under networks:')
}

/** `readNetworks` reads the key `networks`, and the definitions that it names. */
export function readNetworks(field: Field, draft: Draft): void {
  for (const [key, attachment] of field.entries()) {
    attachment.read(ATTACHMENT_KEYS, draft)
    const network = draft.context.top.networks.get(key)
    const { app, input, networkNames, internalNetworks } = draft.context
    const isExternal = network?.get('external').flag()
    const name = network?.get('name').text() || (isExternal ? key : `${app}_${key}`)
    // Compose gives a name to each network. One that is chosen is meant for other projects.
    const isShared = network !== undefined && (isExternal || name !== `${app}_${key}`)
    if (isShared) joinShared(name, network, draft)
    else networkNames?.add(name)
    const internal =
      (isExternal ? input.internalNetworks?.includes(name) : network?.get('internal').flag()) ?? false
    draft.composeNetworks = [...(draft.composeNetworks ?? []), { name, isInternal: internal }]
    if (isExternal) continue
    if (internal) internalNetworks?.add(name)
    const ignore = () => field.report.noteFor(key, "a network's driver, addresses and options are ignored")
    const driver = (kind: Field) => kind.text() === 'bridge' || ignore()
    network?.read({ name: skip, external: skip, internal: skip, driver }, undefined, ignore)
  }
}

/** `isInternal` is true of a service whose networks are all internal, once `networks` has been read. */
export function isInternal({ composeNetworks = [] }: Draft): boolean {
  return composeNetworks.length > 0 && composeNetworks.every(network => network.isInternal)
}

function joinShared(name: string, network: Field, draft: Draft): void {
  if (name === 'bridge') {
    network.report.noteFor(draft.name, "Docker's network bridge is not joined: it has no names")
    return
  }
  if (DOCKER_NETWORKS.includes(name)) network.refuse(`${name} is Docker's own network`, 'Use network_mode')
  else if (!DOCKER_NAME.test(name)) network.refuse('its name is invalid', 'Use letters, digits and _.-')
  draft.externalNetworks.push(name)
  const owner = draft.context.input.neighbours?.get(name)
  if (owner === undefined)
    network.report.noteFor(
      name,
      'the services of all apps in such a network reach one another by name, on any machine',
    )
  else {
    draft.externalNetworks.push(owner)
    network.report.note(
      draft.context.input.policy?.closed
        ? `${draft.name} reaches the services of the app ${owner} that are in ${name}, or all of them until ${owner} has been deployed with the firewall on`
        : `${draft.name} reaches all services of the app ${owner}, because ${name} is a network of that app`,
    )
  }
}

/** `neighboursOf` returns the apps by the names under which Compose would have made their networks. */
export function neighboursOf(revisions: readonly Revision[]): Map<string, string> {
  return new Map(
    revisions.flatMap(({ app, networkNames = [`${app}_default`] }) =>
      networkNames.map(name => [name, app] as const),
    ),
  )
}

/** `settleNames` gives a container its networks and names, and returns the networks. */
export function settleNames(draft: Draft): string[] {
  const { app } = draft.context
  draft.host.NetworkMode = draft.networkMode || app
  if (draft.networkMode === 'none') return []
  // Without ndots, Alpine's resolver does not search. `requestOf` takes it out where the first name server searches.
  Object.assign(draft.host, { DnsSearch: [`${app}.${DOMAIN}`, DOMAIN], DnsOptions: ['ndots:1'] })
  const names = [...new Set(draft.names.map(name => name.toLowerCase()))].filter(name => name !== '')
  const inMesh = names.filter(name => MESH_NAME.test(name)).slice(0, MESH_NAMES_MAX)
  if (inMesh.length > 0) draft.labels.set('orlop.name', inMesh.map(name => `${name}.${app}`).join(','))
  if (draft.networkMode === 'host') return []

  // A resolver does not search for a name with a dot, so only Docker can answer it, and only on one machine.
  const aliases = names.filter(name => name.includes('.') || !inMesh.includes(name))
  if (aliases.length > 0 && !draft.isGlobal)
    keepAllAtHome(draft, `has the name ${aliases[0]}, which only Docker can answer`)
  const networks = [...new Set([app, ...draft.externalNetworks])]
  const endpoints = networks.map(network => [network, { Aliases: network === app ? aliases : names }])
  draft.config.NetworkingConfig = { EndpointsConfig: Object.fromEntries(endpoints) }
  return networks
}
