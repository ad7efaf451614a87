// A stand-in for `ip`, `wg` and `nft`, since hosts of tests have neither WireGuard nor the right to use it. It knows only
// the commands of the mesh, and refuses what the kernel refuses. test/mesh/firewall.test.ts runs the real `ip` and `nft`.

import { createHash, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import type { Tool } from '../../daemons/mesh/kernel/host/tool.ts'

interface Peer {
  allowed: string[]
  endpoint: string
  keepalive: string
  handshake: number
}

/** Plain JSON, so that it can outlive a process. */
export interface Held {
  link: { mtu: number; isUp: boolean; addresses: string[]; port: number; privateKey: string } | null
  peers: Record<string, Peer>
  /** The source, by `DESTINATION TABLE`. */
  routes: Record<string, string>
  rules: string[]
  sets: Record<string, string[]>
  chains: Record<string, string[]>
}

class Refusal extends Error {}

/** `publicKeyOf` is the stand-in's `wg pubkey`. */
export function publicKeyOf(privateKey: string): string {
  return createHash('sha256').update(privateKey.trim()).digest('base64')
}

/** `MockKernel` has one card, `eth0`, with the default route. */
export class MockKernel {
  held: Held = { link: null, peers: {}, routes: {}, rules: [], sets: {}, chains: {} }
  /** The commands that changed something, each with its input. */
  readonly changes: string[] = []
  /** The values of the firewall's counters. */
  dropped: Record<string, number> = {}
  readonly #address: string

  constructor(address = '192.0.2.1') {
    this.#address = address
  }

  readonly tool: Tool = async (program, args, input = '') => {
    const command = [program, ...args].join(' ')
    try {
      const printed = this.#show(command, input)
      if (printed === undefined) {
        this.changes.push(`${command}\n${input}`.trimEnd())
        this.#change(command, args, input.trimEnd().split('\n'))
      }
      return { status: 0, stdout: Buffer.from(printed ?? ''), stderr: '' }
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      return { status: 1, stdout: Buffer.alloc(0), stderr: error.message }
    }
  }

  /** Whether a packet for the address goes into a tunnel. */
  carries(address: string): boolean {
    const { routes, peers } = this.held
    return (
      `${address}/32 2382` in routes &&
      Object.values(peers).some(peer => peer.allowed.includes(`${address}/32`))
    )
  }

  get #link(): NonNullable<Held['link']> {
    return this.held.link ?? refuse('no such device')
  }

  #show(command: string, input: string): string | undefined {
    const { link, routes, rules, sets, chains } = this.held
    const eth0 = () => card('eth0', 1500, true, [this.#address], 24)
    const mesh0 = () => card('mesh0', this.#link.mtu, this.#link.isUp, this.#link.addresses, 32)
    switch (command) {
      case 'wg genkey':
        return `${randomBytes(32).toString('base64')}\n`
      case 'wg pubkey':
        return `${publicKeyOf(input)}\n`
      case 'wg show mesh0 dump':
        return this.#dump()
      case 'ip -j address':
        return JSON.stringify(link === null ? [eth0()] : [eth0(), mesh0()])
      case 'ip -j address show dev mesh0':
        return JSON.stringify([mesh0()])
      case 'ip -j -N -4 route show table all':
        return JSON.stringify([{ dst: 'default', dev: 'eth0' }, ...Object.entries(routes).map(routeOf)])
      case 'ip -j -N -4 rule':
        return JSON.stringify(['pref 32766 lookup 254', ...rules].map(ruleOf))
      case 'nft -j -t list table inet mesh': {
        const list = Object.entries(chains).flatMap(([name, rules]) => [
          { chain: { name } },
          ...rules.map(() => ({ rule: { chain: name } })),
        ])
        return list.length === 0 ? refuse('no such table') : JSON.stringify({ nftables: list })
      }
      case 'nft list set inet mesh inside':
        return sets.inside?.join(', ') ?? refuse('no such set')
      case 'nft -j list set inet mesh strangers':
        return JSON.stringify({
          nftables: [{ set: { elem: sets.strangers?.map(val => ({ elem: { val } })) } }],
        })
      case 'nft -j list set inet mesh refused':
        return sets.refused === undefined
          ? refuse('no such set')
          : JSON.stringify({ nftables: [{ set: {} }] })
      case 'nft -j list counters table inet mesh':
        return JSON.stringify({
          nftables: Object.entries(this.dropped).map(([name, packets]) => ({ counter: { name, packets } })),
        })
      default:
        return undefined
    }
  }

  #dump(): string {
    const { privateKey, port } = this.#link
    const keys = privateKey === '' ? ['(none)', '(none)'] : [privateKey, publicKeyOf(privateKey)]
    const peers = Object.entries(this.held.peers).map(
      ([key, { endpoint, allowed, handshake, keepalive }]) => [
        key,
        '(none)',
        endpoint || '(none)',
        allowed.join(',') || '(none)',
        handshake,
        0,
        0,
        keepalive === '0' ? 'off' : keepalive,
      ],
    )
    return [[...keys, port, 'off'], ...peers].map(line => `${line.join('\t')}\n`).join('')
  }

  #change(command: string, args: readonly string[], lines: readonly string[]): void {
    if (command === 'ip -batch -') for (const line of lines) this.#ip(line)
    else if (command === 'nft -f -') for (const line of lines) this.#nft(line)
    else if (command.startsWith('wg set mesh0 ')) this.#wg(args.slice(2))
    else throw new Error(`the mock does not know: ${command}`)
  }

  #ip(line: string): void {
    const { held } = this
    const [object, verb, ...words] = line.split(' ')
    const address = words[0]!.replace(/\/32$/, '')
    const [route, rule] = [`${words[0]} ${words[4]}`, words.join(' ').replace(' protocol kernel', '')]
    const actions: Record<string, () => unknown> = {
      'link add': () => {
        if (held.link !== null) refuse('File exists')
        held.link = { mtu: 1420, isUp: false, addresses: [], port: 0, privateKey: '' }
      },
      'link set': () => Object.assign(this.#link, { mtu: Number(words[2]), isUp: true }),
      'address add': () => add(this.#link.addresses, address),
      'address del': () => {
        remove(this.#link.addresses, address)
        for (const [place, source] of Object.entries(held.routes))
          if (source === address) delete held.routes[place]
      },
      'route replace': () => {
        if (!this.#link.isUp || !this.#link.addresses.includes(words[6]!)) refuse('Invalid prefsrc address')
        held.routes[route] = words[6]!
      },
      'route del': () => (route in held.routes ? delete held.routes[route] : refuse('No such process')),
      'rule add': () => add(held.rules, rule),
      'rule del': () => remove(held.rules, rule),
    }
    actions[`${object} ${verb}`]!()
  }

  #wg(words: string[]): void {
    const { peers } = this.held
    const link = this.#link
    for (let key = ''; words.length > 0;) {
      const word = words.shift()
      const value = word === 'remove' ? '' : words.shift()!
      if (word === 'listen-port') link.port = Number(value)
      else if (word === 'private-key') link.privateKey = readFileSync(value, 'utf8').trim()
      else if (word === 'peer') {
        key = value
        peers[key] ??= { allowed: [], endpoint: '', keepalive: '0', handshake: 0 }
      } else if (word === 'remove') delete peers[key]
      else if (word === 'endpoint') peers[key]!.endpoint = value
      else if (word === 'persistent-keepalive') peers[key]!.keepalive = value
      else if (word === 'allowed-ips') {
        const taken = value.split(',')
        for (const peer of Object.values(peers))
          peer.allowed = peer.allowed.filter(one => !taken.includes(one))
        peers[key]!.allowed = taken
      } else refuse(`Invalid argument: ${word}`)
    }
  }

  #nft(line: string): void {
    const { sets, chains } = this.held
    const [, verb, kind, name = '', rest = ''] =
      /^(add|flush) (\w+) inet mesh ?(\w*) ?(.*)$/.exec(line) ?? refuse(line)
    const all = kind === 'chain' || kind === 'rule' ? chains : sets
    const list = () => all[name] ?? refuse(`no ${name}`)
    if (verb === 'flush') list().length = 0
    else if (kind === 'rule') list().push(rest)
    else if (kind === 'element')
      sets[name] = [...new Set([...list(), ...rest.slice(2, -2).split(', ')])].sort()
    else if (kind !== 'table' && kind !== 'counter') all[name] ??= []
  }
}

function card(
  ifname: string,
  mtu: number,
  isUp: boolean,
  addresses: readonly string[],
  prefixlen: number,
): object {
  return { ifname, mtu, flags: isUp ? ['UP'] : [], addr_info: addresses.map(local => ({ local, prefixlen })) }
}

function routeOf([place, prefsrc]: [string, string]): object {
  const [to = '', table] = place.split(' ')
  return { dst: to.replace(/\/32$/, ''), dev: 'mesh0', table, prefsrc }
}

function ruleOf(rule: string): object {
  const names: Record<string, string> = { pref: 'priority', lookup: 'table' }
  const pairs = [...rule.replace('/', ' fwmask ').matchAll(/([a-z]+) ?(\S*)/g)].map(
    ([, name = '', value]) => [names[name] ?? name, /^(pref|goto|.port)$/.test(name) ? Number(value) : value],
  )
  return { src: 'all', ...Object.fromEntries(pairs) }
}

function add(list: string[], item: string): void {
  if (list.includes(item)) refuse('File exists')
  list.push(item)
  list.sort()
}

function remove(list: string[], item: string): void {
  if (!list.includes(item)) refuse('No such file or directory')
  list.splice(list.indexOf(item), 1)
}

function refuse(message: string): never {
  throw new Refusal(message)
}
