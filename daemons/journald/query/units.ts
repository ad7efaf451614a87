import { and, type Match, or, term } from './match.ts'

/** ID of the message by which a crash is reported. */
const COREDUMP = 'fc2e22bc6ee647b6b90729ab34a250b1'

/**
 * `matchUnit` builds the query of `journalctl --unit NAME`: the messages of the unit's processes, and those about it
 * from the service manager and other root daemons.
 *
 * @param coredumpUids the users whose crash reports are trusted. By default all are, which suits the journals of other
 *   machines, where user IDs differ
 */
export function matchUnit(name: string, coredumpUids?: readonly number[]): Match {
  const crash = [term('MESSAGE_ID', COREDUMP), term('COREDUMP_UNIT', name)]
  if (coredumpUids !== undefined) crash.push(or(...coredumpUids.map(uid => term('_UID', String(uid)))))
  const parts = [
    term('_SYSTEMD_UNIT', name),
    // The service manager, and helpers that it starts.
    and(term('_SYSTEMD_CGROUP', '/init.scope'), term('UNIT', name)),
    and(term('_UID', '0'), term('OBJECT_SYSTEMD_UNIT', name)),
    and(...crash),
  ]
  if (name.endsWith('.slice')) parts.push(term('_SYSTEMD_SLICE', name))
  return or(...parts)
}

/** `matchUserUnit` builds the query of `journalctl --user-unit NAME`, for a unit of a user's service manager. */
export function matchUserUnit(name: string, uid: number): Match {
  const user = term('_UID', String(uid))
  const either = or(user, term('_UID', '0'))
  const parts = [
    and(term('_SYSTEMD_USER_UNIT', name), user),
    and(term('USER_UNIT', name), user),
    and(term('COREDUMP_USER_UNIT', name), either),
    and(term('OBJECT_SYSTEMD_USER_UNIT', name), either),
  ]
  if (name.endsWith('.slice')) parts.push(and(term('_SYSTEMD_USER_SLICE', name), user))
  return or(...parts)
}
