import { UserError } from '#lib/errors.ts'
import { ClientAgent, ClientError, request } from '#lib/http/host/client.ts'
import { ANSWER_BYTES_MAX } from '../../omaha/answer.ts'
import { eventOf, type OmahaEvent, type Step } from '../../omaha/events.ts'
import { encodeRequest } from '../../omaha/request.ts'
import { CODES, UpdateError } from '../../release/failure.ts'
import { type Offer, readOffer } from '../offer.ts'
import { shortenReason } from '../reason.ts'
import type { Settings } from '../update-conf.ts'
import type { Machine, Running } from './machine.ts'
import type { Outcome, Store } from './store.ts'

const TIMEOUT_MS = 30_000
const REASON_MAX = 512
const NO_VERSION = '0.0.0.0'
/** There once this start of the machine was told. */
const TOLD = 'run/update_engine/told'

/** Asks the update server, and tells it how updates go. Without a server it does nothing. */
export class Reporter {
  readonly #settings: Settings
  readonly #machine: Machine
  readonly #running: Running
  readonly #store: Store
  readonly #log: (line: string) => void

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

  /** Whether an update is to be taken now. Also tells what became of the last one. @throws UpdateError */
  async ask(isOnDemand: boolean): Promise<Offer> {
    const { server, target } = this.#settings
    const news = await this.#news()
    try {
      const check = target === undefined ? {} : { targetVersionPrefix: target }
      const offer = readOffer(await this.#send(isOnDemand, check, news.events))
      await news.told()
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

  /** Tells of a step, as well as it goes: an update does not wait for it. */
  async tell(step: Step, more: { errorCode?: number; reason?: string } = {}): Promise<void> {
    if (step === 'downloading') await this.#store.setTaking(true)
    const reason = more.reason === undefined ? {} : { reason: shortenReason(more.reason, REASON_MAX) }
    const isTold = await this.#try([eventOf(step, { ...more, ...reason })])
    if (isTold && (step === 'installed' || step === 'failed')) await this.#store.setTaking(false)
  }

  /** Says that this machine is there: one that waits for its restart and is silent counts as lost. */
  async ping(): Promise<void> {
    await this.#try([])
  }

  /** Whether it was told. */
  async #try(events: OmahaEvent[]): Promise<boolean> {
    if (this.#settings.server === undefined) return false
    try {
      await this.#send(false, undefined, events)
      return true
    } catch (error) {
      if (!(error instanceof UserError || error instanceof ClientError)) throw error
      this.#log(`${placeOf(this.#settings.server)} was not told: ${error.message}`)
      return false
    }
  }

  async #send(
    isOnDemand: boolean,
    check: { targetVersionPrefix?: string } | undefined,
    events: OmahaEvent[],
  ): Promise<Buffer> {
    const { appId, group, server, alias } = this.#settings
    const read = async (path: string): Promise<string> => ((await this.#machine.read(path)) ?? '').trim()
    const app = {
      appId,
      version: this.#running.version,
      track: group,
      board: 'amd64-usr',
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

  /** What the server has not been told: how the last update ended, that one was cut off, that the machine was started. */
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
    // Some servers offer nothing more to a machine that they believe to be at work.
    if (isTaking && memory.installed === undefined)
      return { events: [eventOf('failed', { errorCode: CODES.transfer, reason: 'it was cut off' })], told }
    if ((await this.#machine.read(TOLD)) !== undefined) return { events: [], told: async () => {} }
    return { events: [eventOf('good', { previousVersion: NO_VERSION })], told }
  }
}

/** A server in messages, which everybody on the machine may read: its path may have a secret. */
function placeOf(server: string | undefined): string {
  return server === undefined ? '' : new URL(server).origin
}

function outcomeEvent({ outcome, reason = '', previous = NO_VERSION }: Outcome): OmahaEvent {
  if (outcome === 'good') return eventOf('good', { previousVersion: previous })
  return eventOf('failed', { errorCode: CODES.fellBack, reason: shortenReason(reason, REASON_MAX) })
}
