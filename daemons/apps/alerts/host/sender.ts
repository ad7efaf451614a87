import { storeSentence } from '#lib/etcd/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { failoverNews } from '#lib/troubles/failover.ts'
import { imageNews } from '#lib/troubles/images.ts'
import type { Trouble } from '#lib/troubles/shapes.ts'
import { troublesOf, unseenOf } from '#lib/troubles/troubles.ts'
import { afterLook, afterTry, isDue, type Look } from '../decide.ts'
import { postOf } from '../message.ts'
import { arrivalOf } from '../news.ts'
import { ALERTS_KEY, hookOf, type Settings } from '../settings.ts'
import { decodeState, encodeState, type State } from '../state.ts'
import { Complaints, Duty, LOOKS_PER_MINUTE, type Neighbours, type Place } from './common.ts'
import { readKey, replaceKey } from './keys.ts'
import type { Observer } from './observer.ts'
import { send } from './post.ts'

const STATE_KEY = `${ALERTS_KEY}/state`
/** The state of the machine's own alert, which outlives a restart of appd. /run takes writes when STATE does not. */
const OWN_FILE = '/run/appd-alerts.json'
const NO_ETCD_MINUTES = 5
const REPLACED = 'it is not sent, since another cluster has been recovered from this one'
/** A holder steps down after so many failed polls, or tries of a URL, in a row. */
const FAILURES_MAX = 3

/** `Sender` tells of the cluster's troubles while it holds the lease, and of its own machine's lack of etcd. */
export class Sender {
  readonly #neighbours: Neighbours
  readonly #around: Place
  readonly #observer: Observer
  readonly #settings: () => Settings | undefined
  readonly #duty: Duty
  readonly #startedAt = clock.now()
  #pingedAt = Number.NEGATIVE_INFINITY

  constructor(
    neighbours: Neighbours,
    around: Place,
    observer: Observer,
    settings: () => Settings | undefined,
  ) {
    this.#neighbours = neighbours
    this.#around = around
    this.#observer = observer
    this.#settings = settings
    this.#duty = new Duty('alerts', neighbours, around)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { lease } = this.#duty
    // Without etcd a poll may hang for minutes, so the two have a loop each.
    await Promise.all([
      this.#duty.run(signal),
      this.#repeat(signal, () => lease.isHeld, this.#tellOfCluster),
      this.#repeat(signal, () => true, this.#tellOfSelf),
    ])
  }

  async #repeat(
    signal: AbortSignal,
    isMine: () => boolean,
    work: (settings: Settings, minutes: number, signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const { roundMs, log } = this.#around
    const complaints = new Complaints('alerts', log)
    let [lastAt, failures]: [number | undefined, number] = [undefined, 0]
    while (!signal.aborted) {
      const [settings, at] = [this.#settings(), clock.now()]
      if (settings !== undefined && isMine()) {
        // A long pause, as of a suspended machine, does not count as time spent polling.
        const minutes: number = lastAt === undefined ? 0 : Math.min(1, (at - lastAt) / roundMs)
        const isWhole = await complaints.guard(() => work.call(this, settings, minutes, signal))
        if (isWhole) [lastAt, failures] = [at, 0]
        else if (++failures % FAILURES_MAX === 0) this.#duty.stepDown()
      } else lastAt = undefined
      await clock.sleep(Math.max(0, at + roundMs / LOOKS_PER_MINUTE + 1 - clock.now()), signal)
    }
  }

  /** The state is written before a delivery, so that only one holder makes it, and after it, so that none is lost. */
  async #tellOfCluster(settings: Settings, minutes: number, signal: AbortSignal): Promise<void> {
    const { keys } = this.#neighbours
    const old = await readKey(keys, STATE_KEY)
    const seen = await this.#observer.look()
    if (signal.aborted || !this.#duty.lease.isHeld) return
    const found = {
      troubles: troublesOf(seen, Date.now()),
      unseen: unseenOf(seen, Date.now()),
      arrival: arrivalOf(seen),
      events: [
        ...(seen.apps?.apps ?? []).flatMap(app => failoverNews(app, Date.now())),
        ...imageNews(seen.apps, Date.now()),
      ],
      minutes,
    }
    const decided = afterLook(decodeState(old.text), this.#lookOf(settings, found))
    const written = await replaceKey(keys, STATE_KEY, old, encodeState(decided))
    if (written === undefined) return
    const told = await this.#deliver(decided, settings, signal)
    const after = await replaceKey(keys, STATE_KEY, written, encodeState(told))
    const outboxes = Object.entries(told.outboxes)
    if (
      outboxes.some(
        ([id, now]) => now !== decided.outboxes[id] && now.failures > 0 && now.failures % FAILURES_MAX === 0,
      )
    )
      this.#duty.stepDown()
    // The missing ping is the only way to say that messages do not get through.
    if (after === undefined || outboxes.some(([, { failures }]) => failures > 0)) return
    // A cluster that was recovered from this one has the same URL, and a ping from here would hide its death.
    const isReplaced = seen.apps?.backups?.isTaken && settings.ping !== ''
    const pinged = isReplaced ? { ...told, pingFailure: REPLACED } : await this.#ping(told, settings, signal)
    await replaceKey(keys, STATE_KEY, after, encodeState(pinged))
  }

  /** An etcd that takes no writes counts as none, since no machine can hold the lease then. */
  async #tellOfSelf(settings: Settings, minutes: number, signal: AbortSignal): Promise<void> {
    const { root, hostName, roundMs } = this.#around
    const { answeredAt, failure } = this.#duty.lease
    const silentMs = clock.now() - Math.max(answeredAt, this.#startedAt)
    const trouble: Trouble = {
      key: `away etcd ${this.#neighbours.machineId}`,
      level: 'bad',
      what: `${hostName} is without etcd`,
      why: storeSentence(failure) ?? 'etcd does not answer',
      since: Math.round(Date.now() - silentMs),
      alert: { kind: 'urgent', source: 'etcd' },
    }
    const troubles = silentMs >= NO_ETCD_MINUTES * roundMs ? [trouble] : []
    const unseen = answeredAt < this.#startedAt ? ['etcd'] : []
    const path = root + OWN_FILE
    const old = `${(await readIfThere(path)) ?? ''}`
    if (old === '' && troubles.length === 0) return
    // Each machine would send its own reminder.
    const state = { ...decodeState(old), remindAt: 0 }
    const decided = afterLook(state, this.#lookOf(settings, { troubles, unseen, minutes }))
    const text = encodeState({ ...(await this.#deliver(decided, settings, signal)), remindAt: 0 })
    if (text === old) return
    await replaceFile(path, text, { mode: 0o600 })
  }

  #lookOf(
    { to, mutedUntil }: Settings,
    found: Pick<Look, 'troubles' | 'unseen' | 'arrival' | 'events' | 'minutes'>,
  ): Look {
    const [now, hooks] = [Date.now(), to.map(url => hookOf(url).id)]
    return { ...found, now, minuteMs: this.#around.roundMs, hooks, isMuted: now < mutedUntil }
  }

  async #deliver(state: State, { name, to, mutedUntil }: Settings, signal: AbortSignal): Promise<State> {
    const outboxes = { ...state.outboxes }
    const deliver = async (url: string): Promise<void> => {
      const hook = hookOf(url)
      const outbox = outboxes[hook.id]!
      if (!isDue(outbox, Date.now() < mutedUntil)) return
      const failure = await send(hook, postOf(hook.kind, name, outbox, Date.now()), signal)
      this.#around.log(
        `alerts: ${failure === undefined ? `told ${hook.host}` : `cannot tell ${hook.host}: ${failure}`}`,
      )
      outboxes[hook.id] = afterTry(outbox, failure, Date.now())
    }
    await Promise.all(to.map(deliver))
    return { ...state, outboxes }
  }

  async #ping(state: State, { ping }: Settings, signal: AbortSignal): Promise<State> {
    const { pingFailure: old, ...rest } = state
    if (ping === '') return rest
    // Polls do not end exactly a minute apart, so the ping goes with the one that is nearest.
    const { roundMs, log } = this.#around
    if (clock.now() - this.#pingedAt < roundMs - roundMs / LOOKS_PER_MINUTE / 2) return state
    this.#pingedAt = clock.now()
    const hook = hookOf(ping, '--ping')
    const pingFailure = await send(hook, undefined, signal)
    if (pingFailure === undefined) return rest
    if (pingFailure !== old) log(`alerts: cannot ping ${hook.host}: ${pingFailure}`)
    return { ...rest, pingFailure }
  }
}
