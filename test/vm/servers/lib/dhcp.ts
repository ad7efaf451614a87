import { parseIpv4, parseMac } from '../../../../build/vm/switch/address.ts'
import { EtherType, encodeEthernet } from '../../../../build/vm/switch/station/ethernet.ts'
import { encodeIpv4Packet, Protocol } from '../../../../build/vm/switch/station/ipv4.ts'
import { STATION_MAC } from '../../../../build/vm/switch/station/station.ts'
import { encodeUdp } from '../../../../build/vm/switch/station/udp.ts'
import { type Link, NAME_SERVER } from './addresses.ts'

const Port = { SERVER: 67, CLIENT: 68 }
const Option = { PAD: 0, MASK: 1, ROUTER: 3, DNS: 6, NTP: 42, LEASE: 51, TYPE: 53, SERVER: 54, END: 255 }
const Type = { DISCOVER: 1, OFFER: 2, REQUEST: 3, ACK: 5 }
const BOOTREPLY = 2
const OPTIONS_AT = 240
const MESSAGE_BYTES = 300
const LEASE_SECONDS = 86_400

/** `answerDhcp` returns the frame that gives a link its fixed lease (RFC 2131), if the IPv4 packet asks for one. */
export function answerDhcp(link: Link, packet: Buffer): Buffer | undefined {
  const udp = packet.subarray((packet[0]! & 0x0f) * 4)
  const request = udp.subarray(8)
  if (packet[9] !== Protocol.UDP || request.length < OPTIONS_AT || udp.readUInt16BE(2) !== Port.SERVER)
    return undefined
  const asked = typeOf(request)
  if (asked !== Type.DISCOVER && asked !== Type.REQUEST) return undefined
  const [address, gateway] = [parseIpv4(link.ownAddress)!, parseIpv4(link.gateway)!]
  const payload = Buffer.alloc(MESSAGE_BYTES)
  request.copy(payload, 0, 0, OPTIONS_AT)
  payload[0] = BOOTREPLY
  payload.writeUInt32BE(address, 16)
  payload.set([Option.TYPE, 1, asked === Type.DISCOVER ? Type.OFFER : Type.ACK], OPTIONS_AT)
  let at = OPTIONS_AT + 3
  for (const [option, value] of [
    [Option.SERVER, gateway],
    [Option.LEASE, LEASE_SECONDS],
    [Option.MASK, 0xffffff00],
    [Option.ROUTER, gateway],
    [Option.DNS, parseIpv4(NAME_SERVER)!],
    [Option.NTP, parseIpv4(NAME_SERVER)!],
  ] as const) {
    payload.set([option, 4], at)
    at = payload.writeUInt32BE(value, at + 2)
  }
  payload[at] = Option.END
  const datagram = { sourcePort: Port.SERVER, destinationPort: Port.CLIENT, payload }
  const reply = encodeIpv4Packet(encodeUdp({ source: gateway, destination: address }, datagram))
  return encodeEthernet(parseMac(link.mac)!, STATION_MAC, EtherType.IPV4, reply)
}

function typeOf(request: Buffer): number | undefined {
  for (let at = OPTIONS_AT; at < request.length; at += request[at] === Option.PAD ? 1 : 2 + request[at + 1]!)
    if (request[at] === Option.TYPE) return request[at + 2]
  return undefined
}
