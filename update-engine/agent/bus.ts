import type { DBusValue } from '#lib/dbus/types.ts'
import type { Status } from './status.ts'

/** Name of the agent on the system bus, as the original's. */
export const BUS_NAME = 'com.coreos.update1'
export const OBJECT = '/com/coreos/update1'
export const INTERFACE = 'com.coreos.update1.Manager'
/** D-Bus signature of `GetStatus` and `StatusUpdate`. */
export const STATUS_SIGNATURE = 'xdssx'

/** A status as it goes over the bus. */
export function encodeStatus(status: Status): DBusValue[] {
  return [
    BigInt(status.lastCheckedTime),
    status.progress,
    `UPDATE_STATUS_${status.operation}`,
    status.newVersion,
    BigInt(status.newSize),
  ]
}
