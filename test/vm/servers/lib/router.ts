import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { isGroup, MAC_BYTES, parseIpv4, parseMac, readMac } from '../../../../build/vm/switch/address.ts'
import { ETHERNET_BYTES, encodeFrame, FrameReader } from '../../../../build/vm/switch/frame.ts'
import { type Found, NameTable } from '../../../../build/vm/switch/names.ts'
import { answerArp } from '../../../../build/vm/switch/station/arp.ts'
import { EtherType, encodeEthernet } from '../../../../build/vm/switch/station/ethernet.ts'
import { answerFrame, STATION_MAC } from '../../../../build/vm/switch/station/station.ts'
import { type Link, NAME_SERVER, SERVICES, USER_COMPUTER } from './addresses.ts'
import { answerDhcp } from './dhcp.ts'
import { translate } from './nat.ts'

/** Frames for a port that has more than this waiting are dropped. */
const QUEUE_BYTES_MAX = 4 * 2 ** 20
/** The offset of the target address in a frame with ARP, and of the destination in one with IPv4. */
const [ARP_TARGET_AT, DESTINATION_AT] = [ETHERNET_BYTES + 24, ETHERNET_BYTES + 16]
const NAME_SERVER_ADDRESS = parseIpv4(NAME_SERVER)!
/** QEMU's user network derives its Ethernet address from its IPv4 address. */
const UPLINK_MAC = 0x5255 * 2 ** 32 + parseIpv4(USER_COMPUTER)!

interface Port {
  mac: number
  socket?: Socket
  /** A server's public address, and the one that it has itself. */
  nat?: { outside: number; inside: number }
}

/** `NoNames` answers NXDOMAIN to every query. */
class NoNames extends NameTable {
  override find(): Found {
    return { kind: 'absent', zone: 0 }
  }
}

/**
 * `Router` is the hoster's switch and gateway, with DHCP, DNS and NTP. It has routes to the servers and to the two
 * addresses of the uplink, and drops all else. It runs in the test's process, which therefore must not block.
 */
export class Router {
  readonly #servers: Port[] = []
  readonly #secondCards: Port[] = []
  readonly #routes = new Map<number, Port>()
  readonly #names = new NoNames('hoster.test', NAME_SERVER_ADDRESS)
  readonly #endings = new DisposableStack()

  /** `addServer` listens at `path` for a server's `-netdev stream`. */
  async addServer(path: string, link: Link): Promise<void> {
    const nat = { outside: parseIpv4(link.address)!, inside: parseIpv4(link.ownAddress)! }
    const port = { mac: parseMac(link.mac)!, ...(link.network === 'nat' && { nat }) }
    const gateway = parseIpv4(link.gateway)!
    this.#servers.push(port)
    this.#routes.set(parseIpv4(link.address)!, port)
    await this.#listen(path, port, frame => {
      const isIpv4 = frame.readUInt16BE(2 * MAC_BYTES) === EtherType.IPV4
      const lease = isIpv4 && link.network !== 'static' && answerDhcp(link, frame.subarray(ETHERNET_BYTES))
      if (lease) return send(port, lease)
      if (isIpv4 && readMac(frame, 0) === STATION_MAC) return this.#route(port, frame, gateway)
      send(port, this.#answer(gateway, frame))
      switchFrame(port, this.#servers, frame)
    })
  }

  /** `addSecondCard` listens at `path` for a card in the private network. */
  async addSecondCard(path: string, link: Link): Promise<void> {
    const port = { mac: parseMac(link.second.mac)! }
    this.#secondCards.push(port)
    await this.#listen(path, port, frame => switchFrame(port, this.#secondCards, frame))
  }

  /** `addUplink` listens at `path` for the user network, to which every server seems to be a neighbour. */
  async addUplink(path: string): Promise<void> {
    const port = { mac: UPLINK_MAC }
    for (const address of [USER_COMPUTER, SERVICES]) this.#routes.set(parseIpv4(address)!, port)
    await this.#listen(path, port, frame => {
      const type = frame.readUInt16BE(2 * MAC_BYTES)
      if (type === EtherType.IPV4) return this.#route(port, frame)
      if (type !== EtherType.ARP) return
      const proxy = { mac: STATION_MAC, address: frame.readUInt32BE(ARP_TARGET_AT) }
      const reply = answerArp(frame.subarray(ETHERNET_BYTES), proxy)
      send(port, reply && encodeEthernet(port.mac, STATION_MAC, type, reply))
    })
  }

  [Symbol.dispose](): void {
    this.#endings.dispose()
  }

  #route(from: Port, frame: Buffer, gateway?: number): void {
    const address = frame.readUInt32BE(DESTINATION_AT)
    if (address === gateway || address === NAME_SERVER_ADDRESS) send(from, this.#answer(address, frame))
    const to = this.#routes.get(address)
    if (to === undefined) return
    if (from.nat) translate(frame, 'source', from.nat.outside)
    if (to.nat) translate(frame, 'destination', to.nat.inside)
    frame.writeUIntBE(to.mac, 0, MAC_BYTES)
    frame.writeUIntBE(STATION_MAC, MAC_BYTES, MAC_BYTES)
    send(to, frame)
  }

  #answer(address: number, frame: Buffer): Buffer | undefined {
    return answerFrame({ mac: STATION_MAC, address, names: this.#names }, frame, Date.now())
  }

  async #listen(path: string, port: Port, take: (frame: Buffer) => void): Promise<void> {
    const server = createServer(socket => {
      const reader = new FrameReader()
      port.socket = socket
      socket.on('data', (chunk: Buffer) => reader.push(chunk, take))
      socket.on('error', () => {}) // the machine has lost its power
    })
    this.#endings.defer(() => void server.close())
    await once(server.listen(path), 'listening')
  }
}

function switchFrame(from: Port, ports: readonly Port[], frame: Buffer): void {
  for (const to of ports)
    if (to !== from && (isGroup(frame, 0) || to.mac === readMac(frame, 0))) send(to, frame)
}

function send({ socket }: Port, frame: Buffer | undefined): void {
  if (frame === undefined || !socket?.writable || socket.writableLength > QUEUE_BYTES_MAX) return
  // The frames of one chunk leave in one write.
  if (socket.writableCorked === 0) {
    socket.cork()
    process.nextTick(() => socket.uncork())
  }
  socket.write(encodeFrame(frame))
}
