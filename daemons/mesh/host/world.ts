import type { Tool } from '../kernel/host/tool.ts'
import type { Wires } from './wires.ts'

/** `World` is the machine on which the programs run. Tests give each process one of their own. */
export interface World {
  /** The prefix of all paths; empty on a machine. */
  root: string
  tool: Tool
  wires: Wires
  hostName: string
  env: NodeJS.ProcessEnv
  /** The port on loopback where the daemon answers DNS; by default the one that systemd-resolved is told. */
  dnsPort?: number
  log(line: string): void
}
