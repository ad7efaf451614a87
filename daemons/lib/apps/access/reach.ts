// The access to an app's ports: docs/apps-access.md.

import { ALWAYS_OPEN, openingText, type Policy, type Reach, reachOf } from '../../firewall/policy.ts'
import { isWildcard } from '../ingress/wants.ts'
import type { Revision } from '../revision.ts'
import type { PortBody, Published } from '../shapes.ts'
import { hasNoNumber, portName, portWay, publishedOf, rangeText } from './published.ts'

/** `Firewall` is all that decides about the ports of one machine. */
export interface Firewall extends Policy {
  /** The mesh's guarded TCP ports. */
  guarded?: readonly number[]
  /** Why the policy cannot be read. */
  failure?: string
  /** Why the mesh's settings cannot be read. `guarded` then has the default ports, which a machine closes in that case. */
  meshFailure?: string
}

export interface Firewalls {
  /** That of the machine that answers. */
  own: Firewall
  /** By the name of each other machine that is up. An `older` release has no firewall, and a `silent` one has not said. */
  others?: ReadonlyMap<string, Firewall | 'older' | 'silent'>
}

type Verdict = Reach | { kind: 'guarded' | 'local' }

const NAMES_SHOWN = 4
const WIDEST_FIRST: readonly Verdict['kind'][] = ['public', 'limited', 'closed', 'guarded', 'local']
const PRIVATE_ADDRESS = /^(10\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|169\.254\.|f[cde][\da-f]{2}:)/i

/** `isLoopback` tells whether only the machine itself reaches an address. */
export function isLoopback(address: string): boolean {
  return address.startsWith('127.') || address === '::1'
}

/** `portBodies` says of each port of a revision who reaches it. */
export function portBodies(revision: Revision, firewalls: Firewalls): PortBody[] {
  return publishedOf(revision).map(port => portBody(port, firewalls))
}

/** `portBody` says who reaches a port. Its `reach` is the widest of all machines, since a stranger may choose. */
export function portBody(port: Published, { own, others = new Map() }: Firewalls): PortBody {
  const here = judge(port, own)
  const differing = [...others].flatMap(([name, other]) => {
    if (other === 'silent') return []
    const there = judge(port, other === 'older' ? { ...own, closed: false } : other)
    return there.text === here.text ? [] : { name, ...there }
  })
  const reach = widest([here, ...differing]).kind
  const where = port.by === 'proxy' ? 'on' : 'when it runs on'
  const exceptions = [...Map.groupBy(differing, ({ text }) => text)].map(
    ([text, some]) => `${text} ${where} ${listed(some.map(({ name }) => name).sort())}`,
  )
  const who = exceptions.length > 0 ? `${here.text}, but ${exceptions.join(', and ')}` : explained(port, here)
  const isLimitable = own.closed && here.kind === 'public' && !ALWAYS_OPEN.includes(port.first)
  const warning = reach === 'public' && port.database !== undefined && warningOf(port, isLimitable)
  return { ...port, reach, who, ...(warning && { warning }) }
}

/** `judge` sums a range up by its widest part, and names the numbers of that part. */
function judge(
  port: Published,
  firewall: Firewall,
): { kind: Verdict['kind']; text: string; isWhole: boolean } {
  // The service may listen on any port, so the line cannot be more exact than the policy itself.
  if (port.by === 'host' && firewall.closed)
    return { kind: 'limited', text: 'PUBLIC only if the firewall opens it', isWhole: false }
  const all = partsOf(port, firewall)
  // Docker's pick seldom is a guarded port, and a service with the host's network cannot have one.
  const isLoose = port.isPicked || port.by === 'host'
  const parts = isLoose && all.length > 1 ? all.filter(({ kind }) => kind !== 'guarded') : all
  const { kind, text } = widest(parts)
  if (parts.every(part => part.text === text)) return { kind, text, isWhole: true }
  const [rest, ...wider] = [...Map.groupBy(parts.toSorted(byWidth), part => part.text)].reverse()
  const some = wider.reverse().map(([text, each]) => {
    return `${text} for ${listed(each.map(({ first, last }) => rangeText(first, last)))}`
  })
  return { kind, text: `${some.join(', ')}, else ${rest![0]}`, isWhole: false }
}

/** A verdict can change only where an entry of the firewall begins or ends, so only those numbers are tried. */
function partsOf(port: Published, firewall: Firewall) {
  const { open, guarded = [] } = firewall
  const edges = [
    ...open.flatMap(({ first, last }) => [first, last + 1]),
    ...[...ALWAYS_OPEN, ...guarded].flatMap(number => [number, number + 1]),
  ].filter(number => port.first < number && number <= port.last)
  const parts: { first: number; last: number; kind: Verdict['kind']; text: string }[] = []
  for (const first of [port.first, ...new Set(edges)].sort((a, b) => a - b)) {
    const verdict = verdictOf(port, first, firewall)
    const [text, before] = [textOf(verdict, port), parts.at(-1)]
    if (before?.text === text) continue
    if (before !== undefined) before.last = first - 1
    parts.push({ first, last: port.last, kind: verdict.kind, text })
  }
  return parts
}

function verdictOf({ address, protocol }: Published, number: number, firewall: Firewall): Verdict {
  if (isLoopback(address)) return { kind: 'local' }
  if (protocol === 'tcp' && firewall.guarded?.includes(number)) return { kind: 'guarded' }
  return reachOf(firewall, number, protocol)
}

function textOf(verdict: Verdict, { address }: Published): string {
  if (verdict.kind === 'limited') return `only from ${listed(verdict.from)}`
  if (verdict.kind !== 'public') return verdict.kind
  // Only the provider knows whether a public address leads to a private one.
  return PRIVATE_ADDRESS.test(address) ? `open to all who reach ${address}` : 'PUBLIC'
}

function explained(port: Published, { kind, text, isWhole }: ReturnType<typeof judge>): string {
  if (!isWhole || kind === 'limited') return text
  if (kind === 'local') return 'local: only from the machine itself'
  if (kind === 'guarded') return 'guarded: only members of the mesh reach it; visitors need another number'
  if (kind === 'closed') {
    const entry = hasNoNumber(port) ? 'give it a number, and add that' : `add ${entryOf(port)}`
    return `closed; to open it, ${entry} to "open" in cluster.yml`
  }
  if (!isWildcard(port.address)) return text
  return port.by === 'proxy' ? `${text} on all machines` : `${text} where ${port.service} runs`
}

function warningOf(port: Published, isLimitable: boolean): string {
  const { first, last, target, protocol, database } = port
  const local = `127.0.0.1:${hasNoNumber(port) ? '' : rangeText(first, last)}:${target}`
  const wayOut = isLimitable
    ? `write "${entryOf(port)} from NETWORK" in "open" to limit it`
    : `write ${local}${protocol === 'tcp' ? '' : `/${protocol}`} to keep it local`
  return `strangers can connect to the usual port of ${database}; ${wayOut}`
}

function entryOf({ first, last, protocol }: Published): string {
  return openingText({ first, last, protocol })
}

function byWidth(a: Pick<Verdict, 'kind'>, b: Pick<Verdict, 'kind'>): number {
  return WIDEST_FIRST.indexOf(a.kind) - WIDEST_FIRST.indexOf(b.kind)
}

function widest<T extends Pick<Verdict, 'kind'>>(verdicts: readonly T[]): T {
  return verdicts.toSorted(byWidth)[0]!
}

function listed(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN
  return names.slice(0, NAMES_SHOWN).join(', ') + (more > 0 ? ` and ${more} more` : '')
}

/** `whoText` returns who reaches a port, with its warning. */
export function whoText({ who, warning }: PortBody): string {
  return warning === undefined ? who : `${who}. WARNING: ${warning}`
}

/** `portLine` returns all about a port, for a place without columns. */
export function portLine(port: PortBody): string {
  return `${portName(port)} ${portWay(port)}, ${whoText(port)}`
}

/** `firewallNotes` names the machines on which this machine's policy does not hold, if a port is not local. */
export function firewallNotes(ports: readonly PortBody[], { own, others = new Map() }: Firewalls): string[] {
  if (ports.every(({ reach }) => reach === 'local')) return []
  const meshNotes =
    own.meshFailure === undefined ? [] : [`cannot tell which ports are guarded here: ${own.meshFailure}`]
  const isOn = [own, ...others.values()].some(one => typeof one !== 'string' && one.closed)
  if (!isOn) return meshNotes
  const about = (
    isMeant: (other: Firewall | string) => boolean,
    say: (names: string) => string,
  ): string[] => {
    const names = [...others].flatMap(([name, other]) => (isMeant(other) ? name : []))
    return names.length === 0 ? [] : [say(names.sort().join(', '))]
  }
  return [
    ...meshNotes,
    ...(own.failure === undefined ? [] : [`the firewall opens no further port here: ${own.failure}`]),
    ...about(
      other => other === 'older',
      names => `an earlier release ignores the firewall on ${names}, so ports are open there until an update`,
    ),
    ...about(
      other => typeof other !== 'string' && rulesOf(other) !== rulesOf(own),
      names => `the firewall has another policy on ${names}; orlop cluster apply gives all machines the same`,
    ),
    ...about(
      other => other === 'silent',
      names => `cannot tell whether the firewall is on at ${names}: appd does not answer there`,
    ),
  ]
}

function rulesOf({ closed, open }: Policy): string {
  return closed ? [...new Set(open.map(openingText))].sort().join() : 'off'
}
