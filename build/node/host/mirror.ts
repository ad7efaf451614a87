import { UserError } from '#lib/errors.ts'
import { CERTIFICATE_HINT } from '#lib/tls/fault.ts'
import { asTransient, NotFoundError, Transport } from '../../deb/host/transport.ts'
import { withoutPassword } from '../../deb/mirrors.ts'
import { MIRROR_HINT } from '../layout.ts'

/** Debian's fixes wait meanwhile, and the next run asks again, so few attempts are enough. */
const RETRIES = { attempts: 3, backoffMs: 250 }

/** The bounds of one file. Its time covers all attempts, because a server that trickles never counts as silent. */
export interface Bounds {
  bytesMax: number
  msMax: number
}

/**
 * Hands the body of a URL to `consume`, once for each attempt.
 *
 * @throws UserError when it cannot be fetched within its bounds; whatever `consume` throws
 */
export async function fetchBounded<T>(
  url: string,
  bounds: Bounds,
  given: AbortSignal | undefined,
  consume: (body: AsyncIterable<Buffer>) => Promise<T>,
): Promise<T> {
  const late = AbortSignal.timeout(bounds.msMax)
  const signal = given === undefined ? late : AbortSignal.any([given, late])
  const transport = new Transport({ retries: RETRIES })
  async function* body(): AsyncGenerator<Buffer> {
    let size = 0
    try {
      for await (const chunk of await transport.get(url, { signal })) {
        size += chunk.length
        if (size > bounds.bytesMax)
          throw new UserError(`${withoutPassword(url)}: is larger than ${bounds.bytesMax} bytes`)
        yield chunk
      }
    } catch (error) {
      throw asTransient(url, error, signal)
    }
  }
  try {
    return await transport.withRetries(signal, () => consume(body()))
  } catch (error) {
    given?.throwIfAborted()
    if (late.aborted)
      throw new UserError(`${withoutPassword(url)}: took more than ${bounds.msMax / 1000} s`, MIRROR_HINT)
    if (!(error instanceof UserError || error instanceof NotFoundError)) throw error
    // The transport's hints name Debian's mirrors, except the one for certificates.
    const isCertificate = error instanceof UserError && error.hint === CERTIFICATE_HINT
    throw isCertificate ? error : new UserError(error.message, MIRROR_HINT, { cause: error })
  } finally {
    transport.close()
  }
}
