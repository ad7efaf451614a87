import { chmodSync, closeSync, openSync, rmSync } from 'node:fs'
import { createServer, type Server, type Socket } from 'node:net'
import { errorCode, UserError } from '#lib/errors.ts'

/** Only the user who owns the switch may connect. */
const SOCKET_MODE = 0o600

/**
 * A folder in which sockets are made. It is kept open, and they are made through /proc/self/fd: the path of a socket
 * must not be longer than 107 bytes, and that of the folder may be.
 */
export class SocketFolder {
  readonly #fd: number

  /** @throws system error when there is no such folder */
  constructor(folder: string) {
    this.#fd = openSync(folder, 'r')
  }

  /**
   * Listens on the socket of this name, in place of one that a process before left there.
   *
   * @param accept gets each connection
   * @throws UserError
   */
  async listen(name: string, accept: (socket: Socket) => void): Promise<Server> {
    const path = `/proc/self/fd/${this.#fd}/${name}`
    const server = createServer(accept)
    try {
      rmSync(path, { force: true })
      await new Promise<void>((resolve, reject) => {
        server.once('error', reject)
        server.listen(path, () => {
          server.off('error', reject)
          resolve()
        })
      })
      chmodSync(path, SOCKET_MODE)
    } catch (error) {
      server.close()
      throw new UserError(`cannot listen on ${name}: ${errorCode(error) ?? error}`, undefined, {
        cause: error,
      })
    }
    // An error such as EMFILE during a connection attempt is only logged, because the client retries.
    server.on('error', error => process.stderr.write(`${name}: ${error.message}\n`))
    return server
  }

  /** All servers must be closed first, because they remove their socket files when they close. */
  close(): void {
    closeSync(this.#fd)
  }
}

/** Closes a server. The caller must close the connections that it accepted. */
export async function closeServer(server: Server): Promise<void> {
  await new Promise<void>(resolve => server.close(() => resolve()))
}
