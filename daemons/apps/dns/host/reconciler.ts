import { HEALTH_PATH } from '#lib/apps/ingress/wants.ts'
import { UserError } from '#lib/errors.ts'
import { ClientError, request } from '#lib/http/host/client.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Complaints, Duty } from '../../alerts/host/common.ts'
import { addressesOf, afterCheck, type Checks, verdictsOf } from '../health.ts'
import { NO_ADDRESSES } from '../records.ts'
import type { Context } from './context.ts'
import { type ClusterView, Writer } from './writer.ts'

const CHECKS_PER_MINUTE = 6
const POLLS_PER_MINUTE = 30
const CHECK_MS_MAX = 5_000
/** A holder steps down after so many failed rounds in a row, since the fault may be its own machine's. */
const FAILURES_MAX = 3

/** `DnsReconciler` checks the proxies and keeps the records in line, while this machine holds the lease. */
export class DnsReconciler {
  readonly #context: Context
  readonly #duty: Duty
  /** Absent until all machines have been asked once under this lease. */
  #checks: Map<string, Checks> | undefined

  constructor(context: Context) {
    const { fleet, minuteMs: roundMs, log } = context
    const isUnreachable = (id: string): boolean => fleet.view()?.unreachable?.has(id) === true
    this.#context = context
    this.#duty = new Duty('dns', context, { roundMs, log }, isUnreachable)
  }

  async run(signal: AbortSignal): Promise<void> {
    // A provider may be silent for minutes, and the checks must go on meanwhile.
    await Promise.all([this.#duty.run(signal), this.#keepChecking(signal), this.#keepWriting(signal)])
  }

  async #keepChecking(signal: AbortSignal): Promise<void> {
    const { fleet, stored, minuteMs } = this.#context
    while (!signal.aborted) {
      const [view, at] = [fleet.view(), clock.now()]
      if (view === undefined || !this.#duty.lease.isHeld) {
        this.#checks = undefined
        await clock.sleep(minuteMs / POLLS_PER_MINUTE / 2, signal)
        continue
      }
      const ids = addressesOf(stored()?.addresses ?? NO_ADDRESSES, view).keys()
      const results = await Promise.all(
        ids.map(async id => [id, await this.#isHealthy(view.machines.get(id)?.ip)] as const),
      )
      this.#checks = new Map(
        results.map(([id, isGood]) => [id, afterCheck(this.#checks?.get(id), isGood, at)]),
      )
      await clock.sleep(Math.max(0, at + minuteMs / CHECKS_PER_MINUTE - clock.now()), signal)
    }
  }

  /** A machine that fleet does not list has no etcd, so its proxy knows of no instance that has moved. */
  async #isHealthy(ip: string | undefined): Promise<boolean> {
    if (ip === undefined) return false
    const { host, port } = this.#context.place.webOf(ip)
    try {
      const url = `http://${host}:${port}${HEALTH_PATH}`
      const { status, body } = await request({ url, timeoutMs: CHECK_MS_MAX, bodyBytesMax: 1024 })
      // Another program that holds port 80 may answer 200 to everything.
      return status === 200 && `${body}` === 'ok'
    } catch (error) {
      if (error instanceof ClientError) return false
      throw error
    }
  }

  async #keepWriting(signal: AbortSignal): Promise<void> {
    const { minuteMs, isTrial, log } = this.#context
    const complaints = new Complaints('dns', log)
    let writer: Writer | undefined
    for (let failures = 0; !signal.aborted; await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)) {
      const isMine = this.#duty.lease.isHeld && isTrial() === false
      // Another holder may have written meanwhile, so what this one has read is void.
      if (!isMine) writer = undefined
      if (!isMine || (this.#checks === undefined && this.#context.fleet.view() !== undefined)) continue
      writer ??= new Writer(this.#context, this.#duty.lease, () => this.#see(), signal)
      const round = writer.round()
      const end = (await complaints.guard(() => round.then())) ? await round : 'failed'
      if (end === 'done') failures = 0
      else if (end !== 'idle' && ++failures % FAILURES_MAX === 0) this.#duty.stepDown()
    }
  }

  /** @throws UserError */
  #see(): ClusterView {
    const { store, fleet, folder, minuteMs } = this.#context
    const [stored, view, apps, checks] = [this.#context.stored(), fleet.view(), store.apps(), this.#checks]
    const wanted = stored && this.#context.wanted(stored.settings)
    if (!stored || !view || !apps || !checks || !wanted || !folder.isFresh)
      throw new UserError('the records stay as they are while etcd or fleet does not answer')
    // Without its addresses every machine would seem to have left the cluster.
    if (folder.indexes.has('addresses') && !folder.values.has('addresses'))
      throw new UserError('the records stay as they are, because the addresses in etcd cannot be read')
    return {
      ...{ wanted, account: stored.settings.account, settingsIndex: folder.indexes.get('settings')! },
      named: stored.settings.names,
      seesAllRoutes: apps.size > 0 && store.unreadable().size === 0,
      revisions: [...apps.values()].map(({ head }) => head.last).join(),
      verdicts: verdictsOf(addressesOf(stored.addresses, view), view, checks, { now: clock.now(), minuteMs }),
    }
  }
}
