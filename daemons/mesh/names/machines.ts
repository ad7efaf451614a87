import { UserError } from '#lib/errors.ts'
import { contains } from '../core/address.ts'
import { isUp, type MemberView, type View } from '../core/types.ts'
import { decodeReport, type Instance, NO_REPORT, type Report } from './report.ts'

/** `Machine` is a member that is not a guest, with its report checked. */
export interface Machine extends Pick<MemberView, 'key' | 'name' | 'machine' | 'address' | 'block'> {
  /** Whether it answers this machine. */
  readonly isUp: boolean
  readonly report: Report
}

/** `ListedInstance` is an instance as `GET /v1/instances` gives it. */
export interface ListedInstance extends Omit<Instance, 'state'> {
  /** The machine ID. */
  readonly machine: string
  readonly state: Instance['state'] | 'unreachable'
}

/** `Machines` reads views, and checks each report only once. */
export class Machines {
  readonly #log: (line: string) => void
  readonly #checked = new WeakMap<object, Report>()

  constructor(log: (line: string) => void) {
    this.#log = log
  }

  /** Returns all machines, this one first. */
  of({ self, peers }: Pick<View, 'self' | 'peers'>): Machine[] {
    const others = peers.filter(({ state }) => state !== 'guest')
    return [this.#machine(self, true), ...others.map(peer => this.#machine(peer, isUp(peer.state)))]
  }

  #machine({ key, name, machine, address, block, report }: MemberView, isUp: boolean): Machine {
    if (!this.#checked.has(report)) this.#checked.set(report, this.#check(name, report))
    return { key, name, machine, address, block, isUp, report: this.#checked.get(report)! }
  }

  #check(name: string, report: MemberView['report']): Report {
    try {
      return decodeReport(report)
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      this.#log(`ignored the containers and units of ${name}: ${error.message}`)
      return NO_REPORT
    }
  }
}

/** `placesOf` returns an instance's address in each of its networks, its own first. A machine speaks only for its block. */
export function placesOf(
  { network, address, others = {} }: Omit<Instance, 'state'>,
  block: string | null,
): [network: string, address: string][] {
  const places: [string, string][] = [[network, address], ...Object.entries(others)]
  return places.filter(([, address]) => block !== null && contains(block, address))
}

/**
 * `instancesOf` returns a machine's instances as seen from here. One outside the machine's block is unreachable: the
 * machine has lost that block, and the address may lead to another's container.
 */
export function instancesOf({ machine, address, block, isUp, report }: Machine): ListedInstance[] {
  return report.instances.map(({ state, ...instance }) => {
    const isRouted = instance.address === address || (block !== null && contains(block, instance.address))
    return { ...instance, machine, state: isUp && isRouted ? state : 'unreachable' }
  })
}
