// The files that appd, the fence and other programs share: docs/protocols/apps-failover.md, "The fence".

/** It is in memory, and only root can enter. No app's name begins with a dot. */
export const FENCE_FOLDER = '/run/apps/.fence'
/** The records of homes and backup machines, which outlast a boot. */
export const FAILOVER_FOLDER = '/var/lib/appd/failover'

/** `fenceFile` returns the path of one of an app's files. */
export function fenceFile(app: string, kind: 'permit' | 'containers' | 'frozen' | 'overruled'): string {
  return `${FENCE_FOLDER}/${app}.${kind}`
}
