import { once } from 'node:events'
import type { Socket } from 'node:net'
import { connect } from 'node:tls'
import { errorCode } from '#lib/errors.ts'
import type { KnockOutcome } from '../core/effects.ts'
import { ANSWER_BYTES_MAX } from '../core/messages.ts'
import { doorKey, firstLine, IDENTITY, TLS } from './psk.ts'

/** `knock` sends one line over a new connection to a door that proves the secret, and returns its answer. */
export async function knock(
  socket: Socket,
  { secret, line, timeoutMs }: { secret: string; line: string; timeoutMs: number },
): Promise<KnockOutcome> {
  const tls = connect({
    ...TLS,
    socket,
    // No certificate may stand in for the secret, whatever this machine trusts.
    ca: [],
    checkServerIdentity: () => undefined,
    pskCallback: () => ({ identity: IDENTITY, psk: doorKey(secret) }),
  })
  const deadline = setTimeout(() => tls.destroy(), timeoutMs)
  tls.on('error', () => {}) // 'close' follows.
  try {
    await Promise.race([once(tls, 'secureConnect'), once(tls, 'close')])
    // OpenSSL counts a handshake by a pre-shared key as a resumption, and one by a certificate not.
    if (tls.destroyed || !tls.isSessionReused()) return { kind: 'no-answer' }
    const address = socket.remoteAddress ?? ''
    tls.write(`${line}\n`)
    const answer = await firstLine(tls, ANSWER_BYTES_MAX)
    return answer === undefined ? { kind: 'no-answer' } : { kind: 'answer', line: answer, address }
  } catch (error) {
    return { kind: errorCode(error) === 'ERR_SSL_TLSV1_ALERT_DECRYPT_ERROR' ? 'another-secret' : 'no-answer' }
  } finally {
    clearTimeout(deadline)
    tls.destroy()
    socket.destroy()
  }
}
