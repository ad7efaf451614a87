import { type HomeRecord, type Machine, writableOffsite } from '#lib/apps/backup/records.ts'
import { CROWDED_PART, spareBytes } from '#lib/apps/backup/schedule.ts'
import { policyOf } from '#lib/apps/backup/settings.ts'
import { UserError } from '#lib/errors.ts'
import type { Context } from './context.ts'
import type { Places, Site } from './places.ts'

/** A backup machine may be away this long before another is chosen. It may only be restarting. */
const AWAY_MINUTES_MAX = 30

/** `BackupMachineChooser` picks the backup machine for each app whose home this is. */
export class BackupMachineChooser {
  readonly #context: Context
  readonly #places: Places
  /** By app, since when its backup machine has not answered. */
  readonly #awaySince = new Map<string, number>()

  constructor(context: Context, places: Places) {
    this.#context = context
    this.#places = places
  }

  /** Returns the machine that the user has set, the present one, the other with the most room, or this. */
  async choose(
    app: string,
    record: HomeRecord,
    isUrgent: boolean,
  ): Promise<{ on: Machine; full?: Site | undefined }> {
    const { fleet, records, machine, minuteMs } = this.#context
    const [view, { on: present, isRefused, bytes = 0 }] = [fleet.view(), record]
    if (view === undefined) return { on: present ?? this.#places.self() }
    // A new one gets the history too, and must not be full again at once.
    const needed = Math.max(bytes, records.get(`keeper.${app}`)?.bytes ?? 0)
    const hasRoom = ({ id, usage }: Site): boolean =>
      id === present?.id ? !isRefused && spareBytes(usage) > 0 : spareBytes(usage, CROWDED_PART) > needed
    const chosen = policyOf(records.get('settings'), app).on
    const full: Site[] = []
    for (const id of new Set([chosen?.id, present?.id])) {
      const other = id === machine.id ? undefined : view.machines.get(id ?? '')
      const site = other && (await this.#places.site(other))
      if (site?.state !== 'ready') continue
      if (!hasRoom(site)) full.push(site)
      else {
        this.#awaySince.delete(app)
        return { on: machineOf(site) }
      }
    }
    const isAway =
      present !== undefined && present.id !== machine.id && !full.some(({ id }) => id === present.id)
    if (isAway && !isUrgent) {
      if (!this.#awaySince.has(app)) this.#awaySince.set(app, performance.now())
      if (performance.now() - this.#awaySince.get(app)! < AWAY_MINUTES_MAX * minuteMs)
        throw new UserError(
          `its backup machine ${present.name} is unreachable, or lacks the extension backup`,
        )
    }
    this.#awaySince.delete(app)
    const others = (await this.#places.sites())
      .filter(({ id, state }) => id !== machine.id && state === 'ready')
      .sort((a, b) => spareBytes(b.usage) - spareBytes(a.usage))
    // This machine writes off-site. Without that place a crowded machine is better than its own disk, and reports itself.
    const crowded = full.at(-1) ?? others[0]
    const on = others.find(hasRoom) ?? (writableOffsite(records) ? undefined : crowded) ?? this.#places.self()
    return { on: machineOf(on), full: crowded }
  }
}

function machineOf({ id, name, ip }: Machine): Machine {
  return { id, name, ip }
}
