import type { EtcdMemberBody, HealthBody } from '#lib/apps/machines.ts'
import { checkMember } from '#lib/etcd/host/health.ts'
import { openKeyStore } from '#lib/etcd/host/open.ts'
import type { Member } from '#lib/etcd/types.ts'
import { request } from '#lib/http/host/client.ts'
import { inParallel } from '#lib/parallel.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { goneAfter, nothingSeen, type Seen } from '#lib/troubles/seen.ts'
import { askFacts, machineListing, readFacts } from '../../api/host/machine.ts'
import { failureOf, Refusal } from '../../api/refusal.ts'
import { FleetApi } from '../../fleet/host/api.ts'
import type { Neighbours, Place } from './common.ts'

const ANSWER_MS_MAX = 5_000
/** After a longer time without a poll, the lock may have been given back and taken again. */
const GAP_MINUTES_MAX = 10

interface MeshLine {
  name: string | null
  address?: string
  state: string
}

/** `Observer` gathers inside the cluster what the dashboard gathers from outside. */
export class Observer {
  readonly #neighbours: Neighbours
  readonly #around: Place
  readonly #api: FleetApi
  #last: Pick<Seen, 'machines' | 'gone' | 'listing' | 'health'> = { machines: [], gone: [] }
  #polledAt = Number.NEGATIVE_INFINITY
  #locks = { since: new Map<string, number>(), readAt: Number.NEGATIVE_INFINITY }

  constructor(neighbours: Neighbours, around: Place) {
    this.#neighbours = neighbours
    this.#around = around
    this.#api = new FleetApi(`${around.root}/run/fleet.sock`)
  }

  /** @throws if fleet, the apps or the reboot lock cannot be read. All else is then only missing. */
  async look(): Promise<Seen> {
    const [units, states] = await Promise.all([this.#api.pages('/units'), this.#api.pages('/state')])
    const view = await this.#neighbours.fleet.look()
    const [apps, listing] = await Promise.all([this.#neighbours.apps(), machineListing(this.#neighbours)])
    const machines = [...view.machines.values()].map(({ id, ip, metadata }) => ({
      id,
      primaryIP: ip,
      metadata,
    }))
    const seen: Seen = {
      ...{ ...nothingSeen(''), machines, apps, listing },
      units: units.flatMap(page => page.units ?? []),
      states: states.flatMap(page => page.states ?? []),
    }
    if (this.#isRecent(this.#polledAt))
      seen.gone = goneAfter({ ...seen, ...this.#last }, machines, Date.now())
    this.#last = { machines, gone: seen.gone, listing }
    this.#polledAt = clock.now()
    const asking = inParallel(machines, async ({ id }) => void seen.facts.set(id, await this.#factsOf(id)))
    const [health] = await Promise.all([this.health(listing.lockHolders), asking])
    this.#last.health = health
    return { ...seen, health }
  }

  /** Answers `GET /v1/health`. */
  async health(lockHolders?: readonly string[]): Promise<HealthBody> {
    const holders = lockHolders ?? (await machineListing(this.#neighbours)).lockHolders
    const now = clock.now()
    const old = this.#isRecent(this.#locks.readAt) ? this.#locks.since : undefined
    this.#locks = { since: new Map(holders.map(id => [id, old?.get(id) ?? now])), readAt: now }
    const minutes = [...this.#locks.since].map(([id, at]) => [
      id,
      Math.floor((now - at) / this.#around.roundMs),
    ])
    const [mesh, etcd] = await Promise.all([
      this.#mesh().catch(() => undefined),
      this.#etcd().catch(() => undefined),
    ])
    return { ...(mesh && { mesh }), ...(etcd && { etcd }), lockMinutes: Object.fromEntries(minutes) }
  }

  #isRecent(at: number): boolean {
    return clock.now() - at < GAP_MINUTES_MAX * this.#around.roundMs
  }

  async #factsOf(id: string): Promise<NonNullable<ReturnType<Seen['facts']['get']>>> {
    const { machineId, sites } = this.#neighbours
    try {
      if (id === machineId) return { facts: await readFacts(this.#around.root) }
      return { facts: await askFacts(sites.peer(id), { isBrief: true }) }
    } catch (error) {
      // An older release lacks the route.
      if (error instanceof Refusal && error.status === 404) return { facts: {} }
      return { away: { why: failureOf(error)?.message ?? String(error), since: Date.now() } }
    }
  }

  async #mesh(): Promise<HealthBody['mesh']> {
    const ask = async (kind: string) => {
      const where = { url: 'http://meshd/v1/commands', socketPath: `${this.#around.root}/run/mesh.sock` }
      const { body } = await request({
        ...where,
        method: 'POST',
        body: JSON.stringify({ kind }),
        timeoutMs: ANSWER_MS_MAX,
      })
      return JSON.parse(body.toString())
    }
    const [{ machines }, { status }] = await Promise.all([ask('names'), ask('status')])
    return Object.entries<string>(machines).flatMap(([id, name]) => {
      const { address = '', state } = (status.lines as MeshLine[]).find(line => line.name === name) ?? {}
      return state === 'guest' ? [] : { id, name, address, isDown: state === 'down' }
    })
  }

  async #etcd(): Promise<HealthBody['etcd']> {
    const etcd = await openKeyStore(this.#neighbours.etcd)
    const check = async (member: Member): Promise<EtcdMemberBody> => {
      const { well, answer } = await checkMember(
        etcd.http,
        member,
        ANSWER_MS_MAX,
        new AbortController().signal,
      )
      const alarm = well ? undefined : /^ALARM (\w+)$/.exec(answer?.reason ?? '')?.[1]
      const state = well ? 'healthy' : answer === undefined ? 'unreachable' : 'unhealthy'
      const hosts = member.peerURLs.flatMap(url => URL.parse(url)?.hostname ?? [])
      return { id: member.id, name: member.name, hosts, state, ...(alarm && { alarm }) }
    }
    try {
      const members = await Promise.all((await etcd.members(AbortSignal.timeout(ANSWER_MS_MAX))).map(check))
      // etcd has just answered. If no member can be reached, it is behind a proxy, and says nothing about them.
      return members.every(({ state }) => state === 'unreachable') ? undefined : members
    } finally {
      etcd.close()
    }
  }
}
