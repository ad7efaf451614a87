import { spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Failure, type SshOptions } from '../io.ts'
import { bastionArguments } from '../ssh.ts'
import { makeFolderOf } from './folder.ts'

const POLL_MS = 50
/** Signals that end the program, each with its exit status. The SSH client must not outlive the program. */
const ENDINGS: Partial<Record<NodeJS.Signals, number>> = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 }

/** `Tunnel` holds local sockets that are forwarded through a bastion. */
export interface Tunnel {
  sockets: readonly string[]
  close: () => void
}

/**
 * `openTunnel` makes the OpenSSH client forward local sockets through the bastion.
 *
 * @param targets each the path of a socket there, or `host:port` as seen from there
 * @throws Failure when the client ends before they are open
 */
export async function openTunnel(options: SshOptions, targets: readonly string[]): Promise<Tunnel> {
  if (options.access !== undefined) return { sockets: await options.access.forward(targets), close() {} }
  if (options.strictHostKeyChecking) await makeFolderOf(options.knownHostsFile)
  const folder = await mkdtemp(join(tmpdir(), 'fleetctl-'))
  const sockets = targets.map((_, index) => join(folder, `${index}.sock`))
  const [host, ...rest] = bastionArguments(options).reverse()
  const forwards = targets.flatMap((target, index) => ['-L', `${sockets[index]}:${target}`])
  const args = [...rest.reverse(), '-N', '-o', 'ExitOnForwardFailure=yes', ...forwards, host!]
  const child = spawn('ssh', args, { stdio: ['inherit', 'ignore', 'inherit'] })
  const closed = new AbortController()
  const close = (): void => {
    closed.abort()
    child.kill()
    // Remove it synchronously, because the process exits as soon as its command is done.
    rmSync(folder, { recursive: true, force: true })
    for (const signal of Object.keys(ENDINGS)) process.removeListener(signal, onEnding)
  }
  const onEnding = (signal: NodeJS.Signals): void => {
    close()
    process.exit(ENDINGS[signal])
  }
  for (const signal of Object.keys(ENDINGS)) process.on(signal, onEnding)
  const ended = new Promise<never>((_, reject) => {
    child.once('error', error => reject(new Failure(`Failed building SSH client: ${error.message}`)))
    child.once('exit', () =>
      reject(new Failure('Failed building SSH client: the tunnel could not be opened')),
    )
  })
  ended.catch(() => {}) // After the tunnel is open, failing requests show that it has closed.
  try {
    for (const socket of sockets) await Promise.race([ended, untilOpen(socket, closed.signal)])
  } catch (error) {
    close()
    throw error
  }
  return { sockets, close }
}

/** `host:port` of a URL. */
export function hostAndPort(url: string): string {
  const { hostname, port, protocol } = new URL(url)
  return `${hostname}:${port || (protocol === 'https:' ? '443' : '80')}`
}

/** `untilOpen` waits for the socket, which appears after login. It has no timeout: the user may have to type. */
async function untilOpen(path: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    const isOpen = await new Promise<boolean>(resolve => {
      const socket = connect(path)
      socket.once('connect', () => {
        socket.destroy()
        resolve(true)
      })
      socket.once('error', () => resolve(false))
    })
    if (isOpen) return
    await new Promise(resolve => setTimeout(resolve, POLL_MS))
  }
}
