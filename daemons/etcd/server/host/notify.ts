import { ONCE, tellSystemd, UNTIL_HEARD } from '#lib/host/notify.ts'

/**
 * `notifyManager` reports this process's state to the service manager. `READY=1` is repeated until it is heard, because
 * the unit and all that follow it wait for that. A failure does not affect the server.
 *
 * @param log receives the reason for a failure
 * @param signal ends the attempts
 */
export function notifyManager(
  state: string,
  log: (line: string) => void,
  signal?: AbortSignal,
): Promise<void> {
  return tellSystemd(state, log, { patience: state === 'READY=1' ? UNTIL_HEARD : ONCE, signal })
}
