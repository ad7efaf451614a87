/** The events of normal operation. They appear only in a machine's own history, as they would swamp the activity. */
export const ROUTINE: ReadonlySet<string> = new Set([
  'joined',
  'moved',
  'heard',
  'offered',
  'downloading',
  'downloaded',
  'installed',
  'good',
  'cancelled',
])
