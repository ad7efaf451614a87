import { describeFailure, UserError } from '#lib/errors.ts'
import { type Mirrors, withoutPassword } from '../mirrors.ts'
import { snapshotService } from '../snapshot.ts'
import { findMirrors } from './apt.ts'
import { identify } from './identify.ts'
import { readArchiveTrust } from './keys.ts'
import { NotFoundError, Transport } from './transport.ts'

/** Short, because a user waits for the answer. */
const STALL_MS = 5_000

/** A server that a build would use. `problem` is undefined when it answers as it should. */
export interface Probed {
  name: string
  url: string
  problem: string | undefined
}

/**
 * Tells which servers a build would use, and asks each one. The snapshot service is left out when it is off. A wrong
 * setting is an entry without a URL.
 */
export async function probeMirrors(
  root: string,
  signal: AbortSignal,
  environment: Record<string, string | undefined> = process.env,
): Promise<Probed[]> {
  const found: Probed[] = []
  const wrong = (problem: string): number => found.push({ name: 'download settings', url: '', problem })
  let mirrors: Mirrors
  let snapshot: string | undefined
  try {
    snapshot = snapshotService(environment)
    mirrors = await findMirrors(environment, undefined, { root, signal, stallMs: STALL_MS, warn: wrong })
  } catch (error) {
    signal.throwIfAborted()
    if (!(error instanceof UserError)) throw error
    wrong(describeFailure(error)!)
    return found
  }
  const { keys, suites } = await readArchiveTrust(root)
  const retries = { attempts: 1, backoffMs: 0 }
  const transport = new Transport({ ...mirrors, environment, retries, stallMs: STALL_MS })
  try {
    const names = { main: 'Debian mirror', security: 'Debian security mirror' }
    const answers = (['main', 'security'] as const).map(async (archive): Promise<Probed> => {
      const identity = await identify(mirrors[archive], suites[archive], { keys, transport, signal })
      const problem = identity.kind === 'debian' ? undefined : identity.problem
      return { name: names[archive], url: withoutPassword(mirrors[archive]), problem }
    })
    if (snapshot !== undefined) answers.push(probeSnapshot(snapshot, transport, signal))
    return [...(await Promise.all(answers)), ...found]
  } finally {
    transport.close()
  }
}

async function probeSnapshot(url: string, transport: Transport, signal: AbortSignal): Promise<Probed> {
  const probed = { name: 'Debian snapshot service', url: withoutPassword(url) }
  try {
    const response = await transport.get(`${url}/archive/debian/`, { signal })
    response.destroy()
    return { ...probed, problem: undefined }
  } catch (error) {
    signal.throwIfAborted()
    const problem = error instanceof NotFoundError ? 'has no archive/debian/' : (error as Error).message
    return { ...probed, problem: problem.replace(`${url}/archive/debian/: `, 'cannot be read: ') }
  }
}
