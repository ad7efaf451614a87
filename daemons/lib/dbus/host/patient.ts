import { DBusError, type DBusValue } from '../types.ts'
import type { BusConnection } from './connection.ts'

/** A call is lost when it reaches an idle service as it exits. */
const LOST = 'org.freedesktop.DBus.Error.NoReply'
const LOST_CALLS_MAX = 3
/** The bus waits only 25 s for a service to start, while systemd goes on starting it. */
const STILL_STARTING = 'org.freedesktop.DBus.Error.TimedOut'
const STARTING_CALLS_MAX = 64

/**
 * `callPatiently` calls a service that the bus starts on demand, which takes long on a busy machine. The method must be
 * safe to call again.
 *
 * @param waits is called each time the service has not started yet
 * @throws DBusError what the method answered with; Error when there is no answer within `msMax`
 */
export async function callPatiently(
  bus: BusConnection,
  call: Parameters<BusConnection['call']>[0],
  msMax: number,
  waits: () => void = () => {},
): Promise<readonly DBusValue[]> {
  const endMs = performance.now() + msMax
  for (let [lost, starting] = [0, 0]; ;) {
    try {
      return await bus.call(call, Math.max(1, Math.round(endMs - performance.now())))
    } catch (error) {
      const name = error instanceof DBusError && performance.now() < endMs ? error.errorName : ''
      if (name === STILL_STARTING && ++starting < STARTING_CALLS_MAX) waits()
      else if (name !== LOST || ++lost >= LOST_CALLS_MAX) throw error
    }
  }
}
