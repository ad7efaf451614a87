// A local machine gets a new disk or key only if its folder proves that it never had one.

/** `MachineFiles` says which files a machine's folder has. A start writes base, overlay and record in this order. */
export interface MachineFiles {
  hasBase: boolean
  hasOverlay: boolean
  hasRecord: boolean
}

/** `judgeDisk` decides about the disk of a machine that starts from an image. */
export function judgeDisk({ hasBase, hasOverlay, hasRecord }: MachineFiles): 'keep' | 'create' | 'lost' {
  if (hasOverlay) return 'keep'
  // A record without a base is that of a machine which ran on another kind of disk.
  return hasBase && hasRecord ? 'lost' : 'create'
}

/** `hasNeverStarted` tells whether a machine's folder may be deleted when its start fails. */
export function hasNeverStarted({ hasOverlay, hasRecord }: MachineFiles): boolean {
  return !hasOverlay && !hasRecord
}

/** `judgeKey` decides about a machine's SSH key. `derive` makes the public half again from the private one. */
export function judgeKey(hasPublic: boolean, privateBytes: number): 'keep' | 'derive' | 'create' {
  if (hasPublic) return 'keep'
  // An installed system may accept only this key. An interrupted ssh-keygen leaves an empty file.
  return privateBytes > 0 ? 'derive' : 'create'
}
