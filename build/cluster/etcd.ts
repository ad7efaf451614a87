// etcd has one member with one or two machines, and three from then on. The other machines run its proxy, so every
// program uses 127.0.0.1. `nextStep` needs no journal: it reads what is, and says what to do next.

export const ETCD_SETTINGS = '/etc/default/etcd'
const MEMBERS = 3

/** `Member` is an entry of etcd's own list, read with a majority. */
export interface Member {
  /** In decimal, as the JSON gateway has it. */
  id: string
  /** Empty until it has started. */
  name: string
  address: string
  isLearner: boolean
}

/** `Node` is a machine of the cluster, as far as etcd is concerned. */
export interface Node {
  name: string
  address: string
  /** Absent if the machine does not answer. */
  seen?: { settings: string; isRunning: boolean; hasMajority: boolean }
}

export type Step =
  | { kind: 'done' }
  | { kind: 'wait'; why: string }
  | { kind: 'add'; node: Node }
  | { kind: 'promote' | 'remove'; member: Member; name: string }
  /** `empties` moves the machine's data aside first. */
  | { kind: 'set'; node: Node; settings: string; restarts: boolean; empties: boolean }

export type Role = 'founder' | 'member' | 'proxy'

/** `peerUrl` returns the URL at which members reach one another. The mesh encrypts it. */
export function peerUrl(address: string): string {
  return `http://${address}:2380`
}

/** `etcdSettings` returns the content of `ETCD_SETTINGS`. */
export function etcdSettings(role: Role, node: Node, peers: readonly Node[], token: string): string {
  const local = 'http://127.0.0.1:2379'
  const client = `http://${node.address}:2379`
  const own =
    role === 'proxy'
      ? { PROXY: 'on', LISTEN_CLIENT_URLS: local }
      : {
          LISTEN_CLIENT_URLS: `${client},${local}`,
          ADVERTISE_CLIENT_URLS: client,
          LISTEN_PEER_URLS: peerUrl(node.address),
          INITIAL_ADVERTISE_PEER_URLS: peerUrl(node.address),
          INITIAL_CLUSTER_TOKEN: token,
          // With `new`, a machine that has lost its data would found a second cluster.
          INITIAL_CLUSTER_STATE: role === 'founder' ? 'new' : 'existing',
        }
  const list = peers.map(({ name, address }) => `${name}=${peerUrl(address)}`).sort()
  const lines = Object.entries({ NAME: node.name, INITIAL_CLUSTER: list.join(','), ...own })
  return `# orlop cluster writes this file.\n${lines.map(([key, value]) => `ETCD_${key}=${value}\n`).join('')}`
}

/** `isMemberSettings` tells whether a machine is set to be a member, and not a proxy or nothing. */
export function isMemberSettings(settings: string): boolean {
  return settings.includes('\nETCD_INITIAL_CLUSTER_STATE=')
}

/** `peersOf` returns the members with the names of their machines. One that was added by hand has its own. */
export function peersOf(members: readonly Member[], nodes: readonly Node[]): Node[] {
  return members.map(({ name, address }) => nodes.find(one => one.address === address) ?? { name, address })
}

/** `membersWanted` returns the number of members for so many machines. Two would fail twice as often as one. */
export function membersWanted(machines: number): number {
  return machines >= MEMBERS ? MEMBERS : 1
}

export interface Membership {
  members: readonly Member[]
  /** In the order in which they become members. */
  nodes: readonly Node[]
  /** The name of a machine that is being removed. */
  leaving?: string | undefined
  token: string
}

/** `nextStep` returns the next change towards the right members. Only one member comes or goes at a time. */
export function nextStep(view: Membership): Step {
  const { members, nodes, leaving } = view
  const peers = peersOf(members, nodes)
  const staying = nodes.filter(({ name }) => name !== leaving)
  const memberOf = (node: Node) => members.find(({ address }) => address === node.address)
  const remove = (node: Node): Step => ({ kind: 'remove', member: memberOf(node)!, name: node.name })

  const learner = peers.find(peer => memberOf(peer)!.isLearner)
  if (learner !== undefined) {
    if (learner.seen === undefined || learner.name === leaving) return remove(learner)
    const isSet = isMemberSettings(learner.seen.settings)
    if (isSet && learner.seen.isRunning)
      return { kind: 'promote', member: memberOf(learner)!, name: learner.name }
    // Whatever data it has belongs to an id that etcd has forgotten, or to this one, which has not voted yet.
    const settings = etcdSettings('member', learner, peers, view.token)
    return { kind: 'set', node: learner, settings, restarts: true, empties: !isSet }
  }
  // Proxies must know a member that stays before another one goes.
  const outdated = staying.map(node => settingsStep(node, peers, view)).find(step => step !== undefined)
  if (outdated !== undefined) return outdated

  const wanted = membersWanted(staying.length)
  const going = peers.find(({ name }) => name === leaving)
  const candidates = staying.filter(node => node.seen !== undefined && memberOf(node) === undefined)
  const unwell = peers.find(peer => peer !== going && nodes.includes(peer) && peer.seen?.hasMajority !== true)
  const waiting: Step = { kind: 'wait', why: `the etcd of ${unwell?.name} does not answer` }
  if (going !== undefined && peers.length > 1) return unwell === undefined ? remove(going) : waiting
  if (going !== undefined)
    return candidates[0]
      ? { kind: 'add', node: candidates[0] }
      : { kind: 'wait', why: 'no other machine answers' }
  // Growth begins only if it can reach its end. More members than wanted were added by hand, and stay.
  const lacking = wanted - peers.length
  if (lacking > 0 && candidates.length >= lacking)
    return unwell === undefined ? { kind: 'add', node: candidates[0]! } : waiting
  const last = staying.findLast(node => memberOf(node) !== undefined)
  if (wanted === 1 && peers.length === 2 && last !== undefined)
    return unwell === undefined ? remove(last) : waiting
  return { kind: 'done' }
}

function settingsStep(node: Node, peers: readonly Node[], { leaving, token }: Membership): Step | undefined {
  if (node.seen === undefined) return undefined
  const isMember = peers.includes(node)
  const settings = etcdSettings(isMember ? 'member' : 'proxy', node, peers, token)
  if (node.seen.settings === settings && (isMember || node.seen.isRunning)) return undefined
  const isDemoted = !isMember && isMemberSettings(node.seen.settings)
  // A proxy learns of new members by itself, but only every 30 s.
  const restarts = !isMember && (isDemoted || leaving !== undefined || !node.seen.isRunning)
  return { kind: 'set', node, settings, restarts, empties: restarts }
}

/** `describeStep` says in a few words what a step does. */
export function describeStep(step: Exclude<Step, { kind: 'done' | 'wait' }>): string {
  if (step.kind === 'add') return `adding ${step.node.name} as a learner`
  if (step.kind !== 'set') return `${step.kind === 'promote' ? 'promoting' : 'removing'} ${step.name}`
  const role = isMemberSettings(step.settings) ? 'member' : 'proxy'
  return step.restarts ? `starting ${step.node.name} as a ${role}` : `telling ${step.node.name} the members`
}
