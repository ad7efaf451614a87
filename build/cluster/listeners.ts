// A machine's listeners, and the effect that a change of the firewall has on them.

import type { AppsBody } from '#lib/apps/shapes.ts'
import { openingText, type Policy, type Protocol, type Reach, reachOf } from '#lib/firewall/policy.ts'
import { printable } from '#lib/printable.ts'
import { DEFAULTS } from '../../daemons/mesh/core/settings.ts'
import { DOOR_PORT } from '../../daemons/mesh/core/types.ts'
import { jsonOf, linesOf, orWhy, readSections, type Script, sectionsScript, whyFailed } from './script.ts'
import { CURL } from './survey.ts'

interface Listener {
  first: number
  last: number
  protocol: Protocol
  /** Such as `shop's db`, `container mail` or `metrics.service`. */
  owner: string
}

export interface Listening {
  /** Those that a stranger reaches without the firewall, and that it can close. */
  listeners: Listener[]
  /** Why the list may lack some. */
  gaps: string[]
  /** Its release is from before the firewall. */
  ignoresPolicy: boolean
  /** The memory of its containers that the kernel cannot take back. */
  containerBytes: number
}

/** `LoadedFirewall` is the field `firewall` of `meshctl status --json`: what a machine's kernel has now. */
export interface LoadedFirewall {
  closed: boolean
  open: string[]
  failure?: string
  refused?: { port: string; packets: number }[]
  /** Its release is from before the firewall, and has no such field. */
  ignoresPolicy?: true
}

/** Their sockets are open with the firewall too, or only wait for answers, or refuse strangers by themselves. */
const OWN_UNITS = /^(mesh|sshd?(@.*)?|systemd-(networkd|resolved|timesyncd))\.(service|socket)$/
const LOCAL = /^(127\.|169\.254\.|\[?::1\]?$|\[::ffff:127\.)|%lo$/
const SOCKET = /^(tcp|udp)\s+\S+\s+\d+\s+\d+\s+(\S+):(\d+)\s/
const PUBLISHED = /([^\s,]+):(\d+)(?:-(\d+))?->[\d-]+\/(tcp|udp|sctp)/g
const LINES_MAX = 50
const MIB = 2 ** 20
const MEMORY_SHARE_WARNED = 0.75

/** Asking Docker's socket would start Docker. */
export const LISTENERS: Script = sectionsScript('listing the ports', {
  sockets: orWhy('ss -Htulnp --cgroup'),
  containers: `! systemctl is-active --quiet docker.service || ${orWhy("timeout 60 docker ps --format '{{.Names}} {{.Ports}}'")}`,
  apps: `${CURL} --unix-socket /run/appd.sock localhost/v1/apps | jq -c '{apps: [.apps[] | {name, ports}]}'`,
  mesh: "jq -c '{ports}' /etc/orlop/mesh.json",
  memory: "sed -n 's/^anon //p' /sys/fs/cgroup/system.slice/system-containers.slice/memory.stat",
  peers: 'meshctl status --json',
})

/** `loadedOf` reads `meshctl status --json`. It returns undefined if meshd does not answer. */
export function loadedOf(text: string | undefined): LoadedFirewall | undefined {
  const status = jsonOf<{ members: unknown; firewall: LoadedFirewall }>(text)
  if (status?.members === undefined) return undefined
  if (!status.firewall) return { closed: false, open: [], ignoresPolicy: true }
  const { closed, open, failure, refused } = status.firewall
  return {
    closed: closed === true,
    open: Array.isArray(open) ? open.map(entry => printable(`${entry}`)) : [],
    ...(failure !== undefined && { failure: printable(`${failure}`) }),
    ...(Array.isArray(refused) && { refused }),
  }
}

/** `earlierLine` is about the machines whose release ignores the firewall. */
export function earlierLine(names: readonly string[]): string {
  const [runs, its] = names.length === 1 ? ['runs', 'its'] : ['run', 'their']
  return `${names.join(', ')} ${runs} a release from before the firewall, so ${its} ports are open; run \`orlop cluster update\``
}

/** `readListening` reads the output of `LISTENERS`. */
export function readListening(output: string): Listening {
  const sections = readSections(output)
  // The mesh guards these with and without the firewall.
  const guarded = [DEFAULTS.ports, jsonOf<{ ports: number[] }>(sections.mesh)?.ports ?? []].flat()
  const published = publishedIn(sections.containers)
  const sockets = socketsIn(sections.sockets, jsonOf<AppsBody>(sections.apps)?.apps ?? []).filter(
    // Docker holds a socket for each port that it publishes.
    ({ first, protocol }) =>
      !published.some(one => one.protocol === protocol && one.first <= first && first <= one.last),
  )
  const listeners = [...published, ...sockets].filter(
    ({ first, last, protocol }) =>
      first !== last || (protocol === 'tcp' ? !guarded.includes(first) : first !== DOOR_PORT),
  )
  return {
    listeners: [...new Map(listeners.map(one => [openingText(one), one])).values()].sort(
      (a, b) => a.first - b.first || a.protocol.localeCompare(b.protocol),
    ),
    gaps: [sections.sockets, sections.containers].flatMap(text => whyFailed(text) ?? []).map(printable),
    ignoresPolicy: loadedOf(sections.peers)?.ignoresPolicy === true,
    containerBytes: Number(sections.memory) || 0,
  }
}

function publishedIn(listing: string | undefined): Listener[] {
  return linesOf(listing).flatMap(line =>
    [...line.matchAll(PUBLISHED)].flatMap(([, address, first, last = first, protocol]) => {
      const owner = `container ${line.split(' ', 1)[0]}`
      return LOCAL.test(address!)
        ? []
        : { first: Number(first), last: Number(last), protocol: protocol as Protocol, owner }
    }),
  )
}

function socketsIn(listing: string | undefined, apps: AppsBody['apps']): Listener[] {
  return linesOf(listing).flatMap(line => {
    const [, protocol, address, number] = SOCKET.exec(line) ?? []
    const unit = /\scgroup:\S*\/([^/\s]+\.(?:service|socket))(?:\s|$)/.exec(line)?.[1]
    if (address === undefined || LOCAL.test(address) || OWN_UNITS.test(unit ?? '')) return []
    const port = Number(number)
    const [proxied] = (unit === 'ingress.service' ? apps : []).flatMap(({ name, ports }) =>
      (ports ?? []).flatMap(({ published, service }) => (published === port ? `${name}'s ${service}` : [])),
    )
    const owner = proxied ?? unit ?? /users:\(\("([^"]+)"/.exec(line)?.[1] ?? 'the kernel'
    return { first: port, last: port, protocol: protocol as Protocol, owner }
  })
}

/** `listenerLines` names the listeners whose reach differs between two policies. */
export function listenerLines({ listeners, gaps }: Listening, before: Policy, after: Policy): string[] {
  const lines = listeners.flatMap(({ first, last, protocol, owner }) => {
    const runs: { first: number; last: number; verb: string; who: string }[] = []
    for (let port = first; port <= last; port++) {
      const [old, next] = [reachOf(before, port, protocol), reachOf(after, port, protocol)]
      if (whoOf(old) === whoOf(next)) continue
      const [verb, who, run] = [verbOf(old, next), whoOf(next), runs.at(-1)]
      if (run?.last === port - 1 && run.verb === verb && run.who === who) run.last = port
      else runs.push({ first: port, last: port, verb, who })
    }
    return runs.map(({ verb, who, ...ports }) =>
      printable(`${verb} port ${openingText({ ...ports, protocol })} of ${owner}${who}`),
    )
  })
  return [
    ...lines.slice(0, LINES_MAX),
    ...(lines.length > LINES_MAX ? [`and changes ${lines.length - LINES_MAX} more ports`] : []),
    ...gaps.map(why => `not all of its ports could be listed: ${why}`),
  ]
}

/** `containersMib` returns the limit that image/overlay/usr/lib/orlop/limit-containers sets by default. */
export function containersMib(memoryBytes: number): number {
  const total = Math.floor(memoryBytes / MIB)
  return total - Math.min(384 + Math.floor((total * 2) / 100), Math.floor(total / 2))
}

/** `memoryLines` warns of containers that do not fit beside the system's reserve, or only just. */
export function memoryLines({ containerBytes }: Listening, memoryBytes: number): string[] {
  const [used, limit] = [Math.round(containerBytes / MIB), containersMib(memoryBytes)]
  const figures = `its containers use ${used} MiB and will get ${limit}`
  if (used >= limit) return [`${figures}, so SOME WILL BE KILLED; first move or stop some`]
  return used > limit * MEMORY_SHARE_WARNED ? [`${figures}, which leaves them little room`] : []
}

function verbOf(old: Reach, next: Reach): string {
  if (next.kind === 'closed') return 'CLOSES'
  if (next.kind === 'public' || old.kind === 'closed') return 'OPENS'
  return old.kind === 'limited' && old.from.every(one => next.from.includes(one)) ? 'OPENS' : 'LIMITS'
}

function whoOf(reach: Reach): string {
  if (reach.kind === 'closed') return ''
  return ` to ${reach.kind === 'public' ? 'everybody' : reach.from.toSorted().join(', ')}`
}
