// The holder's work at the provider. Each round:
//
// 1. reads the state from etcd, and the zones that it lacks or has read ten minutes ago;
// 2. decides, and if there is a change, reads that zone again, so that an edit by hand is seen before a write;
// 3. writes the state, so that each address is known as the cluster's before the zone has it;
// 4. asks etcd whether it still holds the lease, so that the small side of a partition never gets further;
// 5. makes the changes, and begins again at 1 to see them.

import type { Account } from '#lib/dns/account.ts'
import { openProvider } from '#lib/dns/host/open.ts'
import { type DnsRecord, type Provider, ProviderError, type Zone } from '#lib/dns/provider.ts'
import { TTL_SECONDS, zoneOf } from '#lib/dns/zones.ts'
import { UserError } from '#lib/errors.ts'
import { inParallel } from '#lib/parallel.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { readKey, replaceKey } from '../../alerts/host/keys.ts'
import type { Lease } from '../../leader/lease.ts'
import { copyOf, type ZoneCopy } from '../claim.ts'
import { afterRound, EVERYTHING, isPaused, scopeOf } from '../failures.ts'
import { answers } from '../health.ts'
import {
  CHALLENGE_PREFIX,
  type Challenge,
  DNS_KEY,
  decodeState,
  encode,
  NO_STATE,
  type State,
} from '../records.ts'
import { type Change, decide, namesOf, type Scene } from '../round.ts'
import { removeChallenge } from './challenge.ts'
import type { Context } from './context.ts'

const STATE_KEY = `${DNS_KEY}/state`
const COMPARE_MINUTES = 10
const ROUNDS_PER_MINUTE = 6
/** Replacing a name's addresses takes one pass, its TTL a second, and a machine may fail during each. */
const PASSES_MAX = 5
/** A change takes Hetzner 20 s, however many run. */
const NAMES_AT_ONCE_MAX = 100
const ZONES_AT_ONCE_MAX = 8

/** `ClusterView` is the cluster at one moment. */
export interface ClusterView extends Pick<Scene, 'wanted' | 'named' | 'seesAllRoutes' | 'verdicts'> {
  account: Account
  settingsIndex: number
  /** It changes with each deploy. The user may have edited the zone just before. */
  revisions: string
}

/** `Round` is what one round has besides the writer's own. */
interface Round {
  provider: Provider
  state: State
  /** Tells whether a scope of `State.failures` must wait. */
  waits(scope: string): boolean
  errors: Map<string, ProviderError>
}

/** `Writer` lives as long as one lease. */
export class Writer {
  readonly #context: Context
  readonly #lease: Lease
  readonly #see: () => ClusterView
  readonly #signal: AbortSignal
  readonly #copies = new Map<string, ZoneCopy>()
  #zones: Zone[] | undefined
  #last = { names: '', verdicts: '', stateIndex: 0, roundAt: 0, comparedAt: 0 }

  constructor(context: Context, lease: Lease, see: () => ClusterView, signal: AbortSignal) {
    this.#context = context
    this.#lease = lease
    this.#see = see
    this.#signal = signal
  }

  /** Is `idle` if nothing was due, and `unreached` if the provider has not answered. */
  async round(): Promise<'idle' | 'done' | 'unreached'> {
    const { keys, folder, minuteMs, log } = this.#context
    const [cluster, last, at] = [this.#see(), this.#last, clock.now()]
    const names = JSON.stringify([[...cluster.wanted], cluster.revisions, cluster.settingsIndex])
    const verdicts = JSON.stringify([...cluster.verdicts])
    const isSame =
      names === last.names &&
      verdicts === last.verdicts &&
      (folder.indexes.get('state') ?? 0) <= last.stateIndex
    if (isSame && at - last.roundAt < minuteMs / ROUNDS_PER_MINUTE) return 'idle'
    let stored = await readKey(keys, STATE_KEY)
    const read = stored.text === '' ? NO_STATE : decodeState(stored.text)
    if (read === undefined)
      throw new UserError(`the records stay as they are, because ${STATE_KEY} cannot be read`)
    // A state that another has written has a `--take`.
    if (
      names !== last.names ||
      stored.index !== last.stateIndex ||
      at - last.comparedAt >= COMPARE_MINUTES * minuteMs
    ) {
      this.#forget()
      last.comparedAt = at
    }
    const { settingsIndex } = cluster
    const failures = read.settingsIndex === settingsIndex ? read.failures : {}
    // A name whose addition is refused, as for the zone's quota, must still lose a dead machine at once.
    const isUrgent = (scope: string): boolean => verdicts !== last.verdicts && cluster.wanted.has(scope)
    const paused = new Set(
      Object.keys(failures).filter(one => isPaused(failures[one], Date.now()) && !isUrgent(one)),
    )
    using provider = openProvider(cluster.account, this.#signal)
    const errors = new Map<string, ProviderError>()
    const waits = (scope: string): boolean =>
      [scope, EVERYTHING].some(one => paused.has(one) || errors.has(one))
    const round: Round = { provider, errors, waits, state: { ...read, failures, settingsIndex } }
    const save = async (): Promise<void> => {
      const serving = [...this.#see().verdicts].flatMap(([address, verdict]) =>
        answers(verdict) ? address : [],
      )
      // Settings that have gone took the state with them, and it must not come back.
      this.#signal.throwIfAborted()
      const written = await replaceKey(
        keys,
        STATE_KEY,
        stored,
        encode({ ...round.state, serving: serving.sort() }),
      )
      if (written === undefined) throw new UserError('the state has changed meanwhile; beginning again')
      stored = written
    }
    await this.#settle(round, save)
    await this.#sweep(round)
    round.state.failures = afterRound(failures, errors, waits, { now: Date.now(), minuteMs })
    for (const [scope, { message }] of errors)
      if (message !== failures[scope]?.why) log(`dns: ${scope === EVERYTHING ? '' : `${scope}: `}${message}`)
    if (errors.has(EVERYTHING)) this.#forget()
    await save()
    this.#last = { ...last, names, verdicts, stateIndex: stored.index, roundAt: at }
    if (errors.get(EVERYTHING)?.kind === 'down') return 'unreached'
    return paused.has(EVERYTHING) ? 'idle' : 'done'
  }

  #forget(): void {
    this.#zones = undefined
    this.#copies.clear()
  }

  async #settle(round: Round, save: () => Promise<void>): Promise<void> {
    for (let pass = 1; ; pass++) {
      const old = new Set(this.#copies.keys())
      let decided = await this.#decide(round)
      if (decided?.changes.some(({ zone }) => old.has(zone.name))) {
        this.#copies.clear()
        decided = await this.#decide(round)
      }
      if (decided === undefined) return
      const { state, changes } = decided
      round.state = state
      if (changes.length === 0) return
      if (pass > PASSES_MAX) {
        const error = new ProviderError(
          'refused',
          'its records change back; stop any other program that writes them',
        )
        for (const { name } of changes) round.errors.set(name, error)
        return
      }
      await save()
      if (!(await this.#lease.isConfirmed())) throw new UserError('another machine has taken the lease')
      for (const { zone } of changes) this.#copies.delete(zone.name)
      // In a full zone, the room that a name without a working address makes must not go to another.
      const { stranded = [], others = [] } = Object.groupBy(changes, ({ spare }) =>
        spare ? 'stranded' : 'others',
      )
      for (const some of [stranded, others])
        await inParallel(some, change => this.#make(round, change), NAMES_AT_ONCE_MAX)
    }
  }

  /** Reads what is missing. It returns undefined while the zones are not known. */
  async #decide(round: Round): Promise<ReturnType<typeof decide> | undefined> {
    const { provider, state, waits } = round
    if (this.#zones === undefined && !waits(EVERYTHING))
      await attempt(round, EVERYTHING, async () => {
        this.#zones = await provider.zones()
      })
    const zones = this.#zones
    if (zones === undefined || waits(EVERYTHING)) return undefined
    const used = new Set(namesOf(state, this.#see().wanted).flatMap(name => zoneOf(name, zones) ?? []))
    const read = async (zone: Zone): Promise<void> => {
      const scope = `zone ${zone.name}`
      if (this.#copies.has(zone.name) || waits(scope)) return
      await attempt(
        round,
        scope,
        async () => void this.#copies.set(zone.name, copyOf(zone, await provider.records(zone))),
      )
    }
    await inParallel([...used], read, ZONES_AT_ONCE_MAX)
    const time = { now: Date.now(), minuteMs: this.#context.minuteMs }
    const {
      state: next,
      changes,
      hidden,
    } = decide(state, { ...this.#see(), ...time, zones, copies: this.#copies })
    for (const name of hidden)
      if (!waits(name))
        round.errors.set(name, new ProviderError('denied', 'the token no longer sees its zone'))
    return { state: next, hidden, changes: changes.filter(({ name }) => !waits(name)) }
  }

  async #make(round: Round, { name, zone, steps, beside, spare }: Change): Promise<void> {
    const { provider, errors } = round
    /** Returns for each record whether the work is done. */
    const each = (
      verb: string,
      records: readonly DnsRecord[],
      work: (record: DnsRecord) => Promise<void>,
    ) => {
      const one = async (record: DnsRecord): Promise<boolean> => {
        const isDone =
          this.#lease.isHeld && !errors.has(EVERYTHING) && (await attempt(round, name, () => work(record)))
        if (isDone) this.#context.log(`dns: ${name}: ${verb} ${record.value}`)
        return isDone
      }
      return Promise.all(records.map(one))
    }
    const add = (records: readonly DnsRecord[]) =>
      each('added', records, one => provider.add(zone, one, beside))
    const remove = (records: readonly DnsRecord[]) =>
      each('removed', records, one => provider.remove(zone, one))
    let [added, obsolete] = [await add(steps.add), steps.remove]
    if (spare !== undefined && !added.includes(true) && errors.get(name)?.kind === 'refused') {
      await remove([spare])
      added = await add(steps.add.slice(0, 1))
      obsolete = obsolete.filter(one => one !== spare)
    }
    if (steps.needsAdded && !added.includes(true)) return
    // Without a proxied record, visitors would learn the machines' addresses, and pass by the provider's filter.
    const proxied = await each('proxied', steps.proxy, async one => await provider.proxy?.(zone, one))
    if (proxied.includes(false)) return
    await remove(obsolete)
    await each('shortened the TTL of', steps.shorten.slice(0, 1), () =>
      provider.setTtl(zone, steps.shorten, TTL_SECONDS),
    )
  }

  /** Removes the TXT records of orders that have died with their machine. */
  async #sweep(round: Round): Promise<void> {
    for (const [key, value] of [...this.#context.folder.values]) {
      const challenge = value as Challenge
      if (!key.startsWith(CHALLENGE_PREFIX) || challenge.endsAt > Date.now()) continue
      if (this.#zones === undefined || round.waits(challenge.name)) continue
      const zone = zoneOf(challenge.name, this.#zones)
      await attempt(round, challenge.name, () =>
        removeChallenge(this.#context, round.provider, zone, challenge),
      )
    }
  }
}

/** Returns whether the work has succeeded. The round keeps a provider's error. */
async function attempt({ errors }: Round, scope: string, work: () => Promise<void>): Promise<boolean> {
  try {
    await work()
    return true
  } catch (error) {
    if (!(error instanceof ProviderError)) throw error
    const wide = scopeOf(error, scope)
    // Of several answers the one that asks for a pause counts.
    if (errors.get(wide)?.retryMs === undefined) errors.set(wide, error)
    return false
  }
}
