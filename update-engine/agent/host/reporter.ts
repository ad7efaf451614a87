import { OWN_ARCH } from '#lib/architecture.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { ClientAgent, ClientError, request } from '#lib/http/host/client.ts'
import { ANSWER_BYTES_MAX } from '../../omaha/answer.ts'
import { eventOf, type OmahaEvent, type Step } from '../../omaha/events.ts'
import { boardOf, type Check, encodeRequest } from '../../omaha/request.ts'
import { CODES, UpdateError } from '../../release/failure.ts'
import { leftVersions } from '../leaving.ts'
import { type Offer, readOffer } from '../offer.ts'
import { shortenReason } from '../reason.ts'
import type { Settings } from '../update-conf.ts'
import type { Machine, Running } from './machine.ts'
import type { Cancellation, Outcome, Store } from './store.ts'

const TIMEOUT_MS = 30_000
const REASON_MAX = 512
const NO_VERSION = '0.0.0.0'
/** This file exists once the current boot has been reported to the server. */
const TOLD = 'run/update_engine/told'

/** `Reporter` queries the update server and reports update progress to it. Without a server it does nothing. */
export class Reporter {
  readonly #settings: Settings
  readonly #machine: Machine
  readonly #running: Running
  readonly #store: Store
  readonly #log: (line: string) => void
  /** Resolves when all earlier reports have been sent, or given up. */
  #telling: Promise<void> = Promise.resolve()

  constructor(
    settings: Settings,
    {
      machine,
      running,
      store,
      log,
    }: { machine: Machine; running: Running; store: Store; log: (line: string) => void },
  ) {
    this.#settings = settings
    this.#machine = machine
    this.#running = running
    this.#store = store
    this.#log = log
  }

  /**
   * `ask` checks whether to update now, and also reports the last update's outcome.
   *
   * @param waiting the version that is installed and waits for the restart
   * @throws UpdateError
   */
  async ask(isOnDemand: boolean, waiting?: string): Promise<Offer> {
    const { server, target } = this.#settings
    const news = await this.#news()
    const check: Check = {
      ...(target === undefined ? {} : { targetVersionPrefix: target }),
      ...(waiting === undefined ? {} : { waiting }),
      left: leftVersions(await this.#store.readMemory()),
    }
    try {
      const offer = readOffer(await this.#send(isOnDemand, check, news.events))
      await this.#note(news.told)
      return offer
    } catch (error) {
      if (!(error instanceof UserError || error instanceof ClientError)) throw error
      throw new UpdateError(
        'request',
        `${placeOf(server)}: ${error.message}`,
        'no update is taken until it answers',
      )
    }
  }

  /** `tell` reports a step after the earlier ones, on a best-effort basis. The update does not depend on the report. */
  tell(step: Step, more: { errorCode?: number; reason?: string } = {}): Promise<void> {
    const reason = more.reason === undefined ? {} : { reason: shortenReason(more.reason, REASON_MAX) }
    return this.#report(step, eventOf(step, { ...more, ...reason }))
  }

  /** `cancel` reports that the installed update will not be started. */
  cancel(cancellation: Cancellation): Promise<void> {
    return this.#report('failed', cancelEvent(cancellation))
  }

  #report(step: Step, event: OmahaEvent): Promise<void> {
    this.#telling = this.#telling.then(async () => {
      const hasServer = this.#settings.server !== undefined
      if (hasServer && step === 'downloading') await this.#note(() => this.#store.setTaking(true))
      const isDone = !hasServer || (await this.#try([event]))
      if (isDone && (step === 'installed' || step === 'failed'))
        await this.#note(() => this.#store.setTaking(false))
    })
    return this.#telling
  }

  /** `#note` stores what the server knows. A full disk must not lose its answer; at worst an event is sent twice. */
  async #note(save: () => Promise<void>): Promise<void> {
    try {
      await save()
    } catch (error) {
      const line = describeFailure(error)
      if (line === undefined) throw error
      this.#log(line)
    }
  }

  /** `ping` reports that this machine is alive. The server counts a silent machine that awaits a reboot as lost. */
  async ping(): Promise<void> {
    await this.#try([])
  }

  /** `#try` returns whether the server received the events. */
  async #try(events: OmahaEvent[]): Promise<boolean> {
    if (this.#settings.server === undefined) return false
    try {
      await this.#send(false, undefined, events)
      return true
    } catch (error) {
      if (!(error instanceof UserError || error instanceof ClientError)) throw error
      this.#log(`cannot report to ${placeOf(this.#settings.server)}: ${error.message}`)
      return false
    }
  }

  async #send(isOnDemand: boolean, check: Check | undefined, events: OmahaEvent[]): Promise<Buffer> {
    const { appId, group, server, alias } = this.#settings
    const read = async (path: string): Promise<string> => ((await this.#machine.read(path)) ?? '').trim()
    const app = {
      appId,
      version: this.#running.version,
      track: group,
      board: boardOf(OWN_ARCH),
      machineId: await read('etc/machine-id'),
      bootId: await read('proc/sys/kernel/random/boot_id'),
      alias: alias ?? (await read('etc/hostname')),
      oem: '',
      oemVersion: '',
      alephVersion: '',
      hasPing: true,
      check,
      events,
    }
    const agent = new ClientAgent({ proxyEnvironment: process.env })
    try {
      const answer = await request({
        url: server!,
        method: 'POST',
        headers: { 'Content-Type': 'text/xml' },
        body: encodeRequest({ client: 'update_engine', isOnDemand, apps: [app] }),
        agent,
        timeoutMs: TIMEOUT_MS,
        bodyBytesMax: ANSWER_BYTES_MAX,
      })
      if (answer.status === 200) return answer.body
      throw new UserError(`it answered ${answer.status}`)
    } finally {
      agent.close()
    }
  }

  /** `#news` returns the unreported event: the last update's outcome, an interrupted update, or this boot. */
  async #news(): Promise<{ events: OmahaEvent[]; told: () => Promise<void> }> {
    const outcome = await this.#store.readOutcome()
    const memory = await this.#store.readMemory()
    const isTaking = await this.#store.isTaking()
    const told = async (): Promise<void> => {
      if (isTaking) await this.#store.setTaking(false)
      await this.#store.setTold()
    }
    if (outcome !== undefined && outcome.at !== memory.told) {
      const { at } = outcome
      const remember = async (): Promise<void> => {
        await this.#store.saveMemory({ ...(await this.#store.readMemory()), told: at })
        await told()
      }
      return { events: [outcomeEvent(outcome)], told: remember }
    }
    const cancelled = await this.#store.readCancelled()
    if (cancelled !== undefined) return { events: [cancelEvent(cancelled)], told }
    // Some servers make no more offers to a machine that they believe is still updating.
    if (isTaking && memory.installed === undefined)
      return {
        events: [eventOf('failed', { errorCode: CODES.transfer, reason: 'it was interrupted' })],
        told,
      }
    if ((await this.#machine.read(TOLD)) !== undefined) return { events: [], told: async () => {} }
    return { events: [eventOf('good', { previousVersion: NO_VERSION })], told }
  }
}

/** `placeOf` drops the URL's path, which may hold a secret, because every local user can read the messages. */
function placeOf(server: string | undefined): string {
  return server === undefined ? '' : new URL(server).origin
}

/** Servers that do not know `isCancelled` take the code for a broken transfer, and offer the update again. */
function cancelEvent({ version, why }: Cancellation): OmahaEvent {
  return eventOf('failed', {
    errorCode: CODES.transfer,
    reason: shortenReason(why, REASON_MAX),
    nextVersion: version,
    isCancelled: true,
  })
}

function outcomeEvent({
  outcome,
  version,
  reason = '',
  previous = NO_VERSION,
  willRetry,
}: Outcome): OmahaEvent {
  if (outcome === 'good') return eventOf('good', { previousVersion: previous })
  return eventOf('failed', {
    errorCode: willRetry ? CODES.surroundings : CODES.fellBack,
    nextVersion: version,
    reason: shortenReason(reason, REASON_MAX),
  })
}
