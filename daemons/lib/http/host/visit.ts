import type { Socket } from 'node:net'
import type { Guest } from '../room.ts'
import type { Speaker } from './http2.ts'

/** `Visit` represents an accepted socket in a `Room`, from the moment it is accepted. */
export class Visit implements Guest {
  readonly socket: Socket
  /** Set as soon as the client speaks HTTP. */
  connection: Speaker | undefined
  /** `isSilent` says whether the client may use TLS or plain HTTP, and has not sent a byte yet. */
  isSilent = false

  constructor(socket: Socket) {
    this.socket = socket
  }

  get isIdle(): boolean {
    return this.isSilent || this.connection?.isIdle === true
  }

  get wasUsed(): boolean {
    return this.connection?.wasUsed === true
  }

  set wasUsed(wasUsed: boolean) {
    if (this.connection !== undefined) this.connection.wasUsed = wasUsed
  }

  dismiss(): void {
    this.socket.destroy()
  }
}
