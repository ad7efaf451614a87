import { rmSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import type { Gateway } from '../forward.ts'
import { beforeEnding } from './ending.ts'
import { startThere } from './there.ts'

const READY = 'orlop-forward-ready'
/**
 * ssh listens before it runs a command, so the line tells that it does. `cat` ends with our end of its input, so ssh ends
 * with this program, even if that is killed.
 */
const COMMAND = ['sh', '-c', `echo ${READY}; exec cat`]
const OPTIONS = [
  'ExitOnForwardFailure=yes',
  'ClearAllForwardings=no',
  // A shared connection would keep the forwards after our end.
  'ControlPath=none',
  // At this level ssh tells why a connection was refused.
  'LogLevel=INFO',
].flatMap(option => ['-o', option])

/** `Link` is one run of ssh, which forwards sockets of ours. */
export interface Link {
  way: Gateway
  /** Connects to the target of this index. */
  dial(at: number): Socket
  ended: Promise<unknown>
}

/**
 * `openLink` logs in to a machine. That resolves a target's name anew for each connection, which so follows a roll-out.
 *
 * @param targets each `HOST:PORT`
 * @throws Failure if the login fails
 */
export async function openLink(
  context: Context,
  way: Gateway,
  targets: readonly string[],
  onRefusal: (said: string) => void,
): Promise<Link> {
  const folder = await mkdtemp(join(tmpdir(), 'fleetctl-'))
  const socketOf = (at: number): string => join(folder, `${at}.sock`)
  const remove = (): void => rmSync(folder, { recursive: true, force: true })
  const removal = beforeEnding(remove)
  const forwards = targets.flatMap((target, at) => ['-L', `${socketOf(at)}:${target}`])
  const starting = startThere(context, way, COMMAND, [...OPTIONS, ...forwards])
  const ended = starting
    .then(ssh => ssh.ended)
    .finally(() => {
      remove()
      removal[Symbol.dispose]()
    })
  ended.catch(() => {}) // The next line throws the same.
  const ssh = await starting
  createInterface(ssh.child.stderr).on('line', line => {
    const [, said] = /open failed: (?:connect failed: )?(.*)/.exec(line) ?? []
    if (said !== undefined) onRefusal(said)
  })
  const ready = new Promise<void>(resolve =>
    createInterface(ssh.child.stdout).on('line', line => line.endsWith(READY) && resolve()),
  )
  const failure = await Promise.race([ready, ended])
  if (failure !== undefined) throw new Failure(`ssh to ${way.name} has failed: ${failure.said}`)
  return { way, ended, dial: at => connect({ path: socketOf(at), allowHalfOpen: true }) }
}
