import { busPlaces } from '#lib/dbus/address.ts'
import { type BusConnection, connectBus } from '#lib/dbus/host/connection.ts'
import { callPatiently } from '#lib/dbus/host/patient.ts'
import { DBusError, type DBusValue, MessageType } from '#lib/dbus/types.ts'
import { UserError } from '#lib/errors.ts'

interface Target {
  destination: string
  path: string
  interface: string
}

const SYSTEMD = 'org.freedesktop.systemd1'
const MANAGER: Target = {
  destination: SYSTEMD,
  path: '/org/freedesktop/systemd1',
  interface: `${SYSTEMD}.Manager`,
}
const LOGIND: Target = {
  destination: 'org.freedesktop.login1',
  path: '/org/freedesktop/login1',
  interface: 'org.freedesktop.login1.Manager',
}
const UPDATE_PATH = '/com/coreos/update1'
const UPDATE_MANAGER = 'com.coreos.update1.Manager'
/** The agent gives server and mirrors one minute, and may need another to start on a busy machine. */
const CONFIRM_MS_MAX = 2 * 60_000
const NO_QUESTIONS = false

type Environment = Readonly<Record<string, string | undefined>>

/** Does something over the system's bus. @throws UserError when there is none, or the answer is an error */
async function onBus<T>(env: Environment, what: string, use: (bus: BusConnection) => Promise<T>): Promise<T> {
  try {
    // systemd's own socket, the last resort, leads neither to logind nor to listeners.
    const bus = await connectBus(
      busPlaces(env, process.getuid?.() ?? 0, false).filter(place => !place.isPeer),
    )
    try {
      return await use(bus)
    } finally {
      bus.close()
    }
  } catch (error) {
    throw new UserError(`${what}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

/** `reboot` asks logind for a restart, without interactive authorization. */
export async function reboot(env: Environment): Promise<void> {
  await onBus(env, 'cannot restart through logind', async bus => {
    await bus.call({ ...LOGIND, member: 'Reboot', signature: 'b', body: [NO_QUESTIONS] })
  })
}

/** `Session` locates the processes of a logged-in user. */
export interface Session {
  uid: number
  /** Unit of systemd, such as `session-3.scope`. */
  scope: string
  /** `sinceMs` is the start time, in milliseconds since 1970. */
  sinceMs: number
}

/** `findSessions` returns the login sessions. It skips those in which only background programs are left. */
export async function findSessions(env: Environment): Promise<Session[]> {
  return await onBus(env, 'logind does not answer', async bus => {
    const [listed] = await bus.call({ ...LOGIND, member: 'ListSessions' })
    const sessions: Session[] = []
    for (const [, uid, , , path] of listed as readonly (readonly DBusValue[])[]) {
      const session = { ...LOGIND, path: String(path), interface: `${LOGIND.destination}.Session` }
      const read = async (name: string): Promise<string> => String(await readProperty(bus, session, name))
      try {
        if (!/^user/.test(await read('Class')) || (await read('State')) === 'closing') continue
        const sinceMs = Number(await read('Timestamp')) / 1000
        sessions.push({ uid: Number(uid), scope: await read('Scope'), sinceMs })
      } catch (error) {
        if (!(error instanceof DBusError)) throw error
        // It has ended meanwhile.
      }
    }
    return sessions
  })
}

/** `sendNeedReboot` sends the update agent's signal that an update waits for a restart. */
export async function sendNeedReboot(env: Environment): Promise<void> {
  await onBus(env, 'the signal was not sent', async bus => {
    const body: DBusValue[] = [0n, 0, 'UPDATE_STATUS_UPDATED_NEED_REBOOT', '', 0n]
    const target = { path: UPDATE_PATH, interface: UPDATE_MANAGER, member: 'StatusUpdate' }
    bus.send(MessageType.signal, { ...target, signature: 'xdssx', body })
    // The bus answers this call after it has taken the signal, so closing then loses nothing.
    const daemon = 'org.freedesktop.DBus'
    await bus.call({ destination: daemon, path: '/org/freedesktop/DBus', interface: daemon, member: 'GetId' })
  })
}

/** `confirmUpdate` has the update agent check the pending update once more, and waits for the result. */
export async function confirmUpdate(env: Environment): Promise<void> {
  await callAgent(env, 'ConfirmUpdate')
}

/** `checkForUpdate` has the update agent begin a check, as its timer does. */
export async function checkForUpdate(env: Environment): Promise<void> {
  await callAgent(env, 'AttemptScheduledUpdate')
}

async function callAgent(env: Environment, member: string): Promise<void> {
  await onBus(env, 'the update agent does not answer', async bus => {
    const target = { destination: 'com.coreos.update1', path: UPDATE_PATH, interface: UPDATE_MANAGER }
    await callPatiently(bus, { ...target, member }, CONFIRM_MS_MAX)
  })
}

export interface UnitLook {
  /** `active`, `inactive`, `activating`, … */
  state: string
  /** `hasJob` says whether systemd has a job to start or stop the unit. */
  hasJob: boolean
}

/** `lookAtUnits` returns the states of units, and whether the system is still starting. */
export async function lookAtUnits(
  env: Environment,
  names: readonly string[],
): Promise<{ isStarting: boolean; units: UnitLook[] }> {
  return await onBus(env, 'systemd does not answer', async bus => {
    const units: UnitLook[] = []
    for (const name of names) {
      const [path] = await bus.call({ ...MANAGER, member: 'LoadUnit', signature: 's', body: [name] })
      const unit = { destination: SYSTEMD, path: String(path), interface: `${SYSTEMD}.Unit` }
      const [job] = (await readProperty(bus, unit, 'Job')) as readonly DBusValue[]
      const state = String(await readProperty(bus, unit, 'ActiveState'))
      units.push({ state, hasJob: job !== 0 })
    }
    return { isStarting: ['initializing', 'starting'].includes(await systemState(bus)), units }
  })
}

/** `isGoingDown` tells whether the machine is being restarted or switched off. */
export async function isGoingDown(env: Environment): Promise<boolean> {
  return await onBus(env, 'systemd does not answer', async bus => {
    if ((await systemState(bus)) === 'stopping') return true
    // logind delays the shutdown briefly for programs that have asked for that.
    return (await readProperty(bus, LOGIND, 'PreparingForShutdown')) === true
  })
}

async function systemState(bus: BusConnection): Promise<string> {
  return String(await readProperty(bus, MANAGER, 'SystemState'))
}

async function readProperty(
  bus: BusConnection,
  { destination, path, interface: owner }: Target,
  name: string,
): Promise<DBusValue> {
  const properties = 'org.freedesktop.DBus.Properties'
  const target = { destination, path, interface: properties, member: 'Get', signature: 'ss' }
  const [variant] = await bus.call({ ...target, body: [owner, name] })
  return (variant as { value: DBusValue }).value
}
