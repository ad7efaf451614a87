import { busPlaces } from '#lib/dbus/address.ts'
import { type BusConnection, connectBus } from '#lib/dbus/host/connection.ts'
import { type Message, MessageType } from '#lib/dbus/types.ts'
import { describeFailure } from '#lib/errors.ts'
import { BUS_NAME, encodeStatus, INTERFACE, OBJECT, STATUS_SIGNATURE } from '../bus.ts'
import type { Status } from '../status.ts'
import type { Engine, Request } from './engine.ts'
import { readRequest } from './request.ts'

const BUS = 'org.freedesktop.DBus'
const BUS_PATH = '/org/freedesktop/DBus'
/** `RequestName` returns `OWNER` when this connection has acquired the name. */
const OWNER = 1
const TAKE_NO_PLACE_IN_LINE = 4
/** The agent gives way to all others, so on a busy machine it may wait long for the processor. */
const BUS_MS_MAX = 120_000
/** The process exits after this long without calls or work. The next call starts it again. */
const IDLE_MS = 10_000
/** `REPEAT_MS` sets how often an unchanged status is broadcast again. */
const REPEAT_MS = 10_000

/** `UpdateService` exposes the agent on the system bus. */
export class UpdateService {
  readonly #bus: BusConnection
  readonly #engine: Engine
  readonly #log: (line: string) => void
  #lastCall = performance.now()

  private constructor(bus: BusConnection, engine: Engine, log: (line: string) => void) {
    this.#bus = bus
    this.#engine = engine
    this.#log = log
    bus.onCall(
      message => {
        this.#lastCall = performance.now()
        return this.#answer(message)
      },
      error => this.#logError(error),
    )
  }

  /** `start` acquires the bus name. It returns undefined if another agent owns it, since only one may run. */
  static async start(
    engine: Engine,
    log: (line: string) => void,
    env: NodeJS.ProcessEnv,
  ): Promise<UpdateService | undefined> {
    const places = busPlaces(env, process.getuid!(), false).filter(({ isPeer }) => !isPeer)
    const bus = await connectBus(places, BUS_MS_MAX)
    const service = new UpdateService(bus, engine, log)
    const [answer] = await bus.call(
      {
        destination: BUS,
        path: BUS_PATH,
        interface: BUS,
        member: 'RequestName',
        signature: 'su',
        body: [BUS_NAME, TAKE_NO_PLACE_IN_LINE],
      },
      BUS_MS_MAX,
    )
    if (answer === OWNER) return service
    bus.close()
    return undefined
  }

  /** Resolves when nothing is to be done any more. */
  async untilIdle(signal: AbortSignal): Promise<void> {
    let told = performance.now()
    while (!signal.aborted && !this.#bus.isClosed) {
      await new Promise(resolve => setTimeout(resolve, 200))
      // Timers run before sockets are read, and a call may have waited while others had the processor.
      await new Promise(resolve => setImmediate(resolve))
      const now = performance.now()
      if (this.#engine.isBusy) this.#lastCall = now
      if (this.#engine.isBusy && now - told > REPEAT_MS) {
        told = now
        this.tell(this.#engine.status)
      }
      if (now - this.#lastCall > IDLE_MS) break
    }
    this.#bus.close()
  }

  /** `tell` broadcasts the status as a `StatusUpdate` signal. */
  tell(status: Status): void {
    this.#bus.send(MessageType.signal, {
      path: OBJECT,
      interface: INTERFACE,
      member: 'StatusUpdate',
      signature: STATUS_SIGNATURE,
      body: encodeStatus(status),
    })
  }

  async #answer(message: Message): Promise<void> {
    const { member, sender, serial } = message
    const reply = (signature = '', body = [] as Message['body']): void =>
      this.#bus.send(MessageType.reply, { destination: sender, replySerial: serial, signature, body })
    const refuse = (name: string, text: string): void =>
      this.#bus.send(MessageType.error, {
        destination: sender,
        replySerial: serial,
        errorName: name,
        signature: 's',
        body: [text],
      })
    if (member === 'GetStatus') reply(STATUS_SIGNATURE, encodeStatus(this.#engine.status))
    else if (member === 'GetDetails') {
      const warnings = await this.#engine.warnings()
      reply('s', [JSON.stringify({ ...this.#engine.status, isBusy: this.#engine.isBusy, warnings })])
    } else if (member === 'Introspect') reply('s', [INTROSPECTION])
    else {
      try {
        const refusal = await this.#command(message)
        if (refusal === undefined) reply()
        else refuse(refusal.name, refusal.text)
      } catch (error) {
        refuse(`${BUS_NAME}.Failed`, describeFailure(error) ?? String(error))
      }
    }
  }

  /** `#command` carries out a method that returns nothing, or says why not. */
  async #command(message: Message): Promise<{ name: string; text: string } | undefined> {
    switch (message.member) {
      case 'AttemptUpdate':
        return void this.begin({ isOnDemand: true })
      case 'AttemptScheduledUpdate':
        return void this.begin({ isOnDemand: false })
      case 'AttemptUpdateWith': {
        const request = readRequest(message)
        return typeof request === 'string'
          ? { name: `${BUS}.Error.InvalidArgs`, text: request }
          : void this.begin(request)
      }
      case 'ConfirmUpdate':
        return void (await this.#engine.confirm())
      case 'ResetStatus':
        // A check beside a waiting update is short, and the reset runs after it.
        if (this.#engine.isBusy && this.#engine.status.operation !== 'UPDATED_NEED_REBOOT')
          return { name: `${BUS_NAME}.Busy`, text: 'a check or an installation is in progress' }
        return void (await this.#engine.reset())
      default:
        return { name: `${BUS}.Error.UnknownMethod`, text: `unknown method ${message.member}` }
    }
  }

  /** `begin` starts a check without waiting for it. Its exception is logged. */
  begin(request: Request): void {
    this.#engine.check(request).catch(error => this.#logError(error))
  }

  #logError(error: unknown): void {
    this.#log(describeFailure(error) ?? (error instanceof Error ? error.stack! : String(error)))
  }
}

const INTROSPECTION = `<!DOCTYPE node PUBLIC "-//freedesktop//DTD D-BUS Object Introspection 1.0//EN"
 "http://www.freedesktop.org/standards/dbus/1.0/introspect.dtd">
<node><interface name="${INTERFACE}">
<method name="AttemptUpdate"/>
<method name="AttemptUpdateWith"><arg type="a{ss}" direction="in"/></method>
<method name="AttemptScheduledUpdate"/>
<method name="ConfirmUpdate"/>
<method name="ResetStatus"/>
<method name="GetDetails"><arg type="s" name="json" direction="out"/></method>
<method name="GetStatus"><arg type="x" name="last_checked_time" direction="out"/><arg type="d" name="progress" direction="out"/><arg type="s" name="current_operation" direction="out"/><arg type="s" name="new_version" direction="out"/><arg type="x" name="new_size" direction="out"/></method>
<signal name="StatusUpdate"><arg type="x" name="last_checked_time"/><arg type="d" name="progress"/><arg type="s" name="current_operation"/><arg type="s" name="new_version"/><arg type="x" name="new_size"/></signal>
</interface></node>
`
