import { randomUUID } from 'node:crypto'
import { mkdtemp, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Test } from 'tap'
import type { MachineStatus } from '../../../build/cli/host/status.ts'
import { TimeoutError } from '../../../build/vm/machine/host/deadline.ts'
import { patience } from '../../lib/pace.ts'
import { Guest } from '../fleet/guest.ts'
import { type Laboratory, openLaboratory } from '../lib/image.ts'
import { keepMachines } from '../lib/keeper.ts'
import { keptCluster } from '../lib/kept.ts'
import { Orlop } from '../lib/orlop.ts'

export type Step = readonly [name: string, run: (t: Test, lab: Lab) => Promise<void>]

/** Long enough for a boot beside two busy machines. */
const WAIT_MS = patience(300_000)
const LOOK_MS = 1000

/** `nameOf` returns the name that `orlop up` gives a machine by default. */
export function nameOf(machine: number): string {
  return `core-0${machine}`
}

/** `addressOf` returns its address on the switch. */
export function addressOf(machine: number): string {
  return `172.17.8.10${machine}`
}

/** `Lab` runs scripts as root on the machines of one ORLOP_HOME. It knows them by their numbers. */
export class Lab {
  readonly orlop: Orlop
  readonly laboratory: Laboratory
  readonly #guests = new Map<number, Promise<Guest>>()

  constructor(orlop: Orlop, laboratory: Laboratory) {
    this.orlop = orlop
    this.laboratory = laboratory
  }

  /** Opens a home without machines. Those that the test starts end with it. */
  static async open(t: { teardown(ending: () => Promise<void>): void }): Promise<Lab> {
    const home = await mkdtemp(join(tmpdir(), 'orlop-home-'))
    const keeper = keepMachines(home)
    const lab = new Lab(new Orlop(home), await openLaboratory())
    t.teardown(() => lab.close().then(() => keeper.end()))
    return lab
  }

  /** Restores the three machines of `npm start`, and waits until they see one another. */
  static async restore(t: Test): Promise<Lab> {
    const { orlop, laboratory } = await keptCluster(t)
    const lab = new Lab(orlop, laboratory)
    t.teardown(() => lab.close())
    await lab.untilMeshed([1, 2, 3])
    return lab
  }

  /** Saves a file in the home, and returns its path. */
  async save(name: string, text: string): Promise<string> {
    const path = join(this.orlop.home, name)
    await writeFile(path, text)
    return path
  }

  /** Starts one machine, which may be new. */
  async up(machine: number, ...flags: string[]): Promise<void> {
    await this.close()
    await this.orlop.shown('up', nameOf(machine), ...flags)
  }

  async status(machine: number): Promise<MachineStatus> {
    return JSON.parse(await this.orlop.shown('status', nameOf(machine), '--json'))[0]
  }

  /** Returns all that a script prints. It must succeed. */
  async said(machine: number, script: string): Promise<string> {
    return await (await this.#guest(machine)).said(script, WAIT_MS)
  }

  /** As `said`, with any exit status. */
  async asked(machine: number, script: string): Promise<string> {
    return (await (await this.#guest(machine)).asked(script, WAIT_MS)).text.trimEnd()
  }

  /** Repeats a script until it prints what is wanted, and returns that. The machine may restart meanwhile. */
  async until(machine: number, script: string, wanted: string | RegExp): Promise<string> {
    const endMs = performance.now() + WAIT_MS
    for (;;) {
      const text = await this.asked(machine, script).catch(error => {
        if (error instanceof TimeoutError) return error.message
        throw error
      })
      if (typeof wanted === 'string' ? text === wanted : wanted.test(text)) return text
      if (performance.now() > endMs)
        throw new TimeoutError(`${nameOf(machine)}: \`${script}\` does not print ${wanted}, but:\n${text}`)
      await pause(LOOK_MS)
    }
  }

  /** Waits until each of these machines has all the others up. */
  async untilMeshed(machines: readonly number[]): Promise<void> {
    const count = String(machines.length - 1)
    await Promise.all(machines.map(one => this.until(one, "meshctl status | grep -c ' up$'", count)))
  }

  /** Restarts a machine from within, so that it keeps its user-data, and waits until the new boot is complete. */
  async reboot(machine: number): Promise<void> {
    await this.said(machine, 'touch /run/before; systemd-run -q --on-active=1 systemctl reboot')
    await this.until(machine, 'test ! -e /run/before -a -e /run/orlop/boot-complete && echo up', 'up')
  }

  /** Ends the connections. The next script opens a new one, which finds a machine that was recreated. */
  async close(): Promise<void> {
    const guests = [...this.#guests.values()]
    this.#guests.clear()
    await Promise.allSettled(guests.map(async guest => (await guest).close()))
  }

  #guest(machine: number): Promise<Guest> {
    const known = this.#guests.get(machine)
    if (known !== undefined) return known
    const opened = this.status(machine).then(({ name, folder, sshPort }) => {
      const socketPath = join(tmpdir(), `orlop-${randomUUID()}.sock`)
      const place = { name, address: addressOf(machine), folder, sshPort: sshPort!, socketPath }
      return Guest.open(place, this.laboratory.host.programs)
    })
    this.#guests.set(machine, opened)
    opened.catch(() => this.#guests.delete(machine))
    return opened
  }
}
