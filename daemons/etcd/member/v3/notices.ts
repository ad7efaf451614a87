// The log's lines about alarms and users. Every member writes them, so that any one journal tells the story.

import type { Alarm, KeyRange } from '../../mvcc/types.ts'
import type { UserChange, Who } from '../../users/types.ts'

/** Names and keys come from clients, so a line shows only this many characters of each. */
const SHOWN_CHARACTERS_MAX = 200

/** `Space` describes the member that writes the line. */
export interface Space {
  sizeBytes: number
  quotaBytes: number
}

/** `alarmsBeyond` returns the alarms that `known` lacks. */
export function alarmsBeyond(alarms: readonly Alarm[], known: readonly Alarm[]): Alarm[] {
  return alarms.filter(
    one => !known.some(({ member, alarm }) => member === one.member && alarm === one.alarm),
  )
}

/** `raisedLine` says what an alarm stops, and the way out. */
export function raisedLine({ member, alarm }: Alarm, { sizeBytes, quotaBytes }: Space): string {
  const raised = `alarm ${alarm.toUpperCase()} is raised for member ${member}`
  if (alarm === 'corrupt')
    return `${raised}, so v3 serves no keys: replace that member's data, then run 'etcdctl alarm disarm'`
  const quota = quotaBytes > 0 ? `a quota of ${quotaBytes} (--quota-backend-bytes)` : 'no quota'
  return (
    `${raised}, so v3 refuses puts and new leases; this member holds ${sizeBytes} bytes and has ${quota}: ` +
    "delete keys, then run 'etcdctl compaction REVISION', 'etcdctl defrag --cluster' and 'etcdctl alarm disarm'"
  )
}

/** `disarmedLine` reports the end of an alarm. */
export function disarmedLine({ member, alarm }: Alarm): string {
  return `alarm ${alarm.toUpperCase()} of member ${member} is disarmed`
}

/** `usersLine` describes a change of users or roles, without any secret. A login gets no line. */
export function usersLine(change: UserChange, who: Who): string | undefined {
  const deed = deedOf(change)
  if (deed === undefined) return undefined
  return `v3 auth: ${deed}${who.user === '' ? '' : `, by user ${shown(who.user)}`}`
}

function deedOf(change: UserChange): string | undefined {
  switch (change.action) {
    case 'authenticate':
      return undefined
    case 'enable':
    case 'disable':
      return `${change.action}d authentication`
    case 'addUser':
      return `added user ${shown(change.user)}`
    case 'changePassword':
      return `changed the password of user ${shown(change.user)}`
    case 'deleteUser':
      return `deleted user ${shown(change.user)}`
    case 'grantRole':
      return `granted role ${shown(change.role)} to user ${shown(change.user)}`
    case 'revokeRole':
      return `revoked role ${shown(change.role)} from user ${shown(change.user)}`
    case 'addRole':
      return `added role ${shown(change.role)}`
    case 'deleteRole':
      return `deleted role ${shown(change.role)}`
    case 'grantPermission':
      return `granted role ${shown(change.role)} ${change.permission.access} on ${shownRange(change.permission)}`
    case 'revokePermission':
      return `revoked the permission of role ${shown(change.role)} on ${shownRange(change)}`
  }
}

function shownRange({ key, rangeEnd }: KeyRange): string {
  const [from, to] = [key, rangeEnd].map(bytes => shown(Buffer.from(bytes, 'latin1').toString()))
  if (rangeEnd === '') return from!
  return rangeEnd === '\0' ? `all keys from ${from}` : `[${from}, ${to})`
}

function shown(text: string): string {
  return JSON.stringify(text.length > SHOWN_CHARACTERS_MAX ? `${text.slice(0, SHOWN_CHARACTERS_MAX)}…` : text)
}
