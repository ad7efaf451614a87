// The keys in a backup of the cluster: docs/protocols/apps-backup.md, "The cluster's keys".

import { posix } from 'node:path'
import { isWithin } from '#lib/apps/archive/manifest.ts'

/** These hold machines, addresses and locks of the old cluster. What it keeps below /_orlop travels in the manifest. */
const MACHINES_OWN = ['/_orlop', '/coreos.com/updateengine', '/coreos.com/network']

export const ALERTS_KEY = '/_orlop/alerts/settings'
/** A trial does not get these, since they would act on the world as the real cluster does. */
export const NOT_FOR_TRIALS = [ALERTS_KEY, '/_orlop/dns/settings']
/** These keys and folders of ours go to a new cluster. */
export const TRAVELLING = ['/_orlop/acme', '/_orlop/logins', ...NOT_FOR_TRIALS]

export type Api = 2 | 3

/** `SavedKey` is a line of a `keysFile`. The name has a character for each byte, and ends in `/` for a directory of v2. */
export interface SavedKey {
  name: string
  /** In base64. */
  value: string
}

/** `keysFile` names the file with the keys of one API. */
export function keysFile(api: Api): string {
  return `keys-v${api}.jsonl`
}

/** `isUsersKey` tells whether `recover` writes a key as it is. */
export function isUsersKey(name: string, fleetPrefix: string, api: Api = 3): boolean {
  // v2 stores only clean paths. A forged backup could write a unit by a name like /x/../_coreos.com/fleet.
  if (api === 2 && name !== posix.normalize(`/${name}`)) return false
  const folders = [...MACHINES_OWN, '/_coreos.com/fleet', fleetPrefix.replace(/^\/*(.*?)\/*$/, '/$1')]
  return !folders.some(folder => isWithin(name, folder))
}
