import { spawn } from 'node:child_process'

const PROGRAM = 'systemd-notify'
/** The longest wait for a service manager that does not accept the message. */
const TELL_MS_MAX = 2_000

/**
 * `notifyManager` reports this process's state to the service manager, if it asked for that (`Type=notify`). Node has
 * no unix datagram sockets, so `systemd-notify` sends the message and the unit needs `NotifyAccess=all`. A failure does
 * not affect the server; the manager will report that it is waiting.
 *
 * @param state such as `READY=1`
 * @param log receives the reason for a failure
 * @returns resolves when the message was sent or has failed, within a short timeout
 */
export function notifyManager(state: string, log: (line: string) => void): Promise<void> {
  if ((process.env['NOTIFY_SOCKET'] ?? '') === '') return Promise.resolve()
  return new Promise(done => {
    const child = spawn(PROGRAM, [`--pid=${process.pid}`, state], { stdio: 'ignore', timeout: TELL_MS_MAX })
    child.once('error', error => {
      log(`cannot tell systemd ${state}: ${error.message}`)
      done()
    })
    child.once('exit', (status, signal) => {
      if (status !== 0) log(`cannot tell systemd ${state}: ${PROGRAM} ended with ${status ?? signal}`)
      done()
    })
    child.unref()
  })
}
