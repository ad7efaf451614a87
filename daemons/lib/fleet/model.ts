/** `TargetState` names a unit's desired or current state, as the registry spells it. */
export type TargetState = 'inactive' | 'loaded' | 'launched'

/** All states, from least to most active. */
export const TARGET_STATES: readonly TargetState[] = ['inactive', 'loaded', 'launched']

/** `isTargetState` tells whether a text names a state. */
export function isTargetState(text: unknown): text is TargetState {
  return text === 'inactive' || text === 'loaded' || text === 'launched'
}

/** One line of a unit file. Sections may repeat; the order counts. */
export interface UnitOption {
  section: string
  name: string
  value: string
}

/** `Capacity` holds the resources that a machine offers to units; 0 where it reports none. */
export interface Capacity {
  memoryBytes: number
  /** Thousandths of a core. */
  cpuMillis: number
}

export interface Machine {
  /** The ID in /etc/machine-id. */
  id: string
  /** `''` when unknown. */
  ip: string
  metadata: Readonly<Record<string, string>>
  version: string
  capacity: Capacity
  /**
   * Identifies the boot, and the container if the machine is one: `BOOT` or `BOOT/CONTAINER`. A restarted daemon
   * recognizes its own key by it. It is `''` for daemons that do not publish it, such as the original.
   */
  boot: string
  /** Address under which its API answers to other machines, such as `http://10.0.0.1:49153`; `''` for none. */
  api: string
}

/**
 * `isOurs` recognizes our daemon by its published boot ID. The original daemon ignores restart demands, does not answer
 * for other machines, and ranks global units differently.
 */
export function isOurs({ boot }: Machine): boolean {
  return boot !== ''
}

/** A unit on a machine, as systemd there has it. */
export interface UnitState {
  name: string
  /** The hash of the unit's text, 40 hex digits. */
  hash: string
  machineId: string
  load: string
  active: string
  sub: string
  /** The restart demand that was fulfilled last; `''` for none. */
  restart: string
  /**
   * The agent's state of the unit just before it queried systemd. An inactive unit has ended if it is launched, and has
   * yet to start if it is loaded. `''` from an agent that does not report it.
   */
  agentState: '' | 'loaded' | 'launched'
  /**
   * `reason` says why it could not be loaded or started, in systemd's words; `''` when it could, and from an agent that
   * does not say.
   */
  reason: string
}

/** `SHORT_ID_LENGTH` is how many characters of a machine ID are enough for people. */
const SHORT_ID_LENGTH = 8

/** The short form of a machine ID. */
export function shortId(id: string): string {
  return id.slice(0, SHORT_ID_LENGTH)
}

/** `8a6c94dd.../10.0.0.1`, as the original shows a machine; `full` gives the whole ID. */
export function machineLegend(id: string, ip: string, full: boolean): string {
  const name = full || id.length <= SHORT_ID_LENGTH ? id : `${shortId(id)}...`
  return ip === '' ? name : `${name}/${ip}`
}
