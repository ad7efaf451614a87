/** The token placeholders in existing user-data, including the URL of the discontinued service. */
const PLACE = /https?:\/\/discovery\.etcd\.io\/<token>|<discovery_url>/g

/** `needsToken` tells whether user-data asks for a token. */
export function needsToken(text: string): boolean {
  return text.search(PLACE) >= 0
}

/** User-data with the address of our discovery service and its token in every place for it. */
export function fillToken(text: string, url: string): string {
  return text.replaceAll(PLACE, () => url)
}

/** The keys, flags and variables of etcd by which user-data sets its own heartbeat timing. */
const PACE = /(?:^|\n)[^#\n]*(?:heartbeat[-_]interval|election[-_]timeout)\b/i

/**
 * Returns etcd's timing environment for emulated machines, or undefined if the user-data sets its own. The defaults
 * assume processors that respond within a millisecond. Under TCG, ten heartbeats a second cost too much time, and a
 * busy guest can miss the election timeout of one second.
 */
export function emulatedPace(userData: string): string | undefined {
  return PACE.test(userData) ? undefined : 'ETCD_HEARTBEAT_INTERVAL=300\nETCD_ELECTION_TIMEOUT=2000\n'
}

/**
 * Checks whether a machine has registered under a token. It compares addresses, because a member's name belongs to its
 * disk.
 */
export function isRegistered(values: readonly string[], address: string): boolean {
  return values.some(value => value.split(',').some(member => member.includes(`://${address}:`)))
}
