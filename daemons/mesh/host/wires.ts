import { connect, type Socket } from 'node:net'

/** `Wires` is how the daemon reaches other machines, and is reached. Tests put several machines on loopback with it. */
export interface Wires {
  /** Where the server of a port listens. */
  listenAt(port: number): { host: string; port: number }
  /** @param from the source address; by default the kernel chooses one */
  connect(host: string, port: number, from?: string): Socket
  /** The address of the machine at the other end of a socket, from the socket's `remoteAddress`. */
  machineAt(remoteAddress: string): string
}

export const SYSTEM_WIRES: Wires = {
  listenAt: port => ({ host: '0.0.0.0', port }),
  connect: (host, port, from) =>
    connect({ host, port, family: 4, noDelay: true, ...(from === undefined ? {} : { localAddress: from }) }),
  machineAt: remoteAddress => remoteAddress,
}
