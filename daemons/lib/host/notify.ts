import { spawn } from 'node:child_process'
import { setTimeout as pause } from 'node:timers/promises'

const PROGRAM = 'systemd-notify'

/** `Patience` bounds the attempts to deliver one message. */
export interface Patience {
  triesMax: number
  /** The time for one run of `systemd-notify`, which waits until systemd has read the message. */
  tryMsMax: number
  /** The pause after the first failure. It doubles up to `PAUSE_MS_MAX`. */
  pauseMs: number
}

const PAUSE_MS_MAX = 10_000
/** For a message that a unit waits for: at least ten minutes of attempts. */
export const UNTIL_HEARD: Patience = { triesMax: 70, tryMsMax: 60_000, pauseMs: 250 }
/** For a message that must not hold the program up, such as `STOPPING=1`. */
export const ONCE: Patience = { triesMax: 1, tryMsMax: 2_000, pauseMs: 0 }

export interface NotifyOptions {
  patience?: Patience
  /** Ends the attempts, so that an outdated message does not follow a newer one. */
  signal?: AbortSignal | undefined
  env?: NodeJS.ProcessEnv
}

/**
 * `tellSystemd` reports this process's state if the service manager asked for that (`Type=notify`), and repeats it
 * until it is heard. Node has no unix datagram sockets, so `systemd-notify` sends the message and the unit needs
 * `NotifyAccess=all`. On a busy machine that program may fail to start, or time out.
 *
 * @param state such as `READY=1`
 * @param log receives the first failure, and how the attempts ended after it
 * @returns resolves when the message was heard or given up; it never rejects
 */
export async function tellSystemd(
  state: string,
  log: (line: string) => void,
  { patience = UNTIL_HEARD, signal, env = process.env }: NotifyOptions = {},
): Promise<void> {
  if ((env['NOTIFY_SOCKET'] ?? '') === '') return
  const { triesMax, tryMsMax, pauseMs } = patience
  for (let tries = 1; !signal?.aborted; tries++) {
    const problem = await send(state, tryMsMax, env, signal).catch((error: Error) => error.message)
    if (signal?.aborted) return
    if (problem === undefined)
      return tries === 1 ? undefined : log(`systemd received ${state} on attempt ${tries}`)
    const failure = `cannot tell systemd ${state}: ${problem}`
    if (tries >= triesMax)
      return log(tries === 1 ? failure : `${failure}; gave up after ${tries} tries: restart the unit`)
    if (tries === 1) log(`${failure}; trying again`)
    await pause(Math.min(pauseMs * 2 ** (tries - 1), PAUSE_MS_MAX), undefined, { signal }).catch(() => {})
  }
}

/** `send` resolves with the reason of a failure, or rejects if the program cannot be started. */
function send(
  state: string,
  timeoutMs: number,
  env: NodeJS.ProcessEnv,
  signal: AbortSignal | undefined,
): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    const child = spawn(PROGRAM, [`--pid=${process.pid}`, state], { stdio: 'ignore', env, signal })
    // Node's own `timeout` leaves its timer running when the program cannot be started.
    const timer = setTimeout(() => child.kill('SIGKILL'), timeoutMs)
    child.once('close', () => clearTimeout(timer))
    child.on('error', reject)
    child.once('exit', (status, by) =>
      resolve(status === 0 ? undefined : `${PROGRAM} exited with ${status ?? by}`),
    )
  })
}
