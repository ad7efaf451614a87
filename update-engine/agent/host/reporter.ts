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
/** This file exists once the current boot has been reported to the server. */
const TOLD = 'run/update_engine/told'

/** `Reporter` queries the update server and reports update progress to it. Without a server it does nothing. */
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

  /** `ask` checks whether to update now, and also reports the last update's outcome. @throws UpdateError */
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

  /** `tell` reports a step on a best-effort basis. The update does not depend on the report. */
  async tell(step: Step, more: { errorCode?: number; reason?: string } = {}): Promise<void> {
    if (step === 'downloading') await this.#store.setTaking(true)
    const reason = more.reason === undefined ? {} : { reason: shortenReason(more.reason, REASON_MAX) }
    const isTold = await this.#try([eventOf(step, { ...more, ...reason })])
    if (isTold && (step === 'installed' || step === 'failed')) await this.#store.setTaking(false)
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
    // Some servers make no more offers to a machine that they believe is still updating.
    if (isTaking && memory.installed === undefined)
      return { events: [eventOf('failed', { errorCode: CODES.transfer, reason: 'it was cut off' })], told }
    if ((await this.#machine.read(TOLD)) !== undefined) return { events: [], told: async () => {} }
    return { events: [eventOf('good', { previousVersion: NO_VERSION })], told }
  }
}

/** `placeOf` drops the URL's path, which may hold a secret, because every local user can read the messages. */
function placeOf(server: string | undefined): string {
  return server === undefined ? '' : new URL(server).origin
}

function outcomeEvent({ outcome, reason = '', previous = NO_VERSION }: Outcome): OmahaEvent {
  if (outcome === 'good') return eventOf('good', { previousVersion: previous })
  return eventOf('failed', { errorCode: CODES.fellBack, reason: shortenReason(reason, REASON_MAX) })
}
