import type { BackCommand, RolloutCommand } from '../../../update-engine/server/api.ts'
import { CommandError, command } from '../../../update-engine/server/rollout/command.ts'
import { Fleet, type FleetEvent } from '../../../update-engine/server/rollout/fleet.ts'
import { isChanged, type Obstacles, type Rollout } from '../../../update-engine/server/rollout/model.ts'
import { readGroup, readMachine } from '../../../update-engine/server/saved.ts'

const refuse = (problem: Error): never => {
  throw problem
}

/** `StormServer` runs the server's real core on a disk in memory, which holds only what the real store would write. */
export class StormServer {
  fleet: Fleet
  /** How far the server's clock is wrong. */
  offsetMs = 0
  readonly #machines = new Map<string, object>()
  readonly #seen = new Map<string, number>()
  readonly #groups = new Map<string, object>()
  readonly #clock: () => number
  readonly #news: (news: FleetEvent) => void
  readonly #obstacles: Obstacles

  constructor(clock: () => number, news: (news: FleetEvent) => void, obstacles: Obstacles = () => undefined) {
    this.#clock = clock
    this.#news = news
    this.#obstacles = obstacles
    this.fleet = this.start()
  }

  get now(): number {
    return this.#clock() + this.offsetMs
  }

  get rollout(): Rollout | undefined {
    return this.fleet.groups.get('stable')?.rollout
  }

  /** Restarts from the disk, through the readers that refuse an invalid field. */
  start(): Fleet {
    const stored = (row: object): unknown => JSON.parse(JSON.stringify(row))
    const groups = [...this.#groups.values()].map(row => readGroup(stored(row), 'a group', refuse))
    const machines = [...this.#machines].map(([id, row]) =>
      readMachine(stored({ ...row, lastSeen: this.#seen.get(id) }), 'a machine', refuse),
    )
    this.fleet = new Fleet({
      machine: (machine, before, isDurable) => {
        this.#seen.set(machine.id, machine.lastSeen)
        if (isDurable || before === undefined || isChanged(machine, before))
          this.#machines.set(machine.id, machine)
      },
      group: group => this.#groups.set(group.id, group),
      removed: ({ id }) => this.#machines.delete(id),
      removedGroup: ({ id }) => this.#groups.delete(id),
      news: this.#news,
    })
    this.fleet.load(groups, machines, this.now)
    this.fleet.setObstacles(this.#obstacles)
    return this.fleet
  }

  /** Gives a command to the group `stable`. @throws CommandError */
  command(wanted: RolloutCommand | BackCommand): void {
    command(this.fleet, this.fleet.group('stable')!, wanted, undefined, { who: 'anna', now: this.now })
  }

  /** Returns whether the server took the command. */
  attempt(wanted: RolloutCommand | BackCommand): boolean {
    try {
      this.command(wanted)
      return true
    } catch (error) {
      if (error instanceof CommandError) return false
      throw error
    }
  }
}
