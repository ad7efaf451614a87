import { join } from 'node:path'
import type { Progress } from '#lib/progress.ts'
import { buildBinary } from '../../bundle/host/binary.ts'
import type { Cache } from '../../cache/host/cache.ts'
import { openLockedTools } from '../../deb/host/fallback.ts'
import { shellQuote } from '../../vm/machine/arguments.ts'
import type { Ssh } from '../../vm/machine/host/ssh.ts'
import { openKeys } from './keeper.ts'
import { keysFolder } from './keyring.ts'

const AGENT = 'update_engine'
/** The agent's copy of the root document that it trusts, beside the one in the image. */
const TRUSTED = '/var/lib/update_engine/root.json'
const SILENCE_MS_MAX = 3_600_000

interface BringContext {
  /** The repository, whose binary is copied. */
  root: string
  cache: Cache
  progress: Progress
  signal?: AbortSignal | undefined
}

/**
 * Copies update_engine to a machine whose image lacks it, with this user's root document as its root of trust.
 *
 * @param place a folder on the machine
 * @returns the path of the program there
 */
export async function bringAgent(
  ssh: Pick<Ssh, 'output' | 'copyIn'>,
  place: string,
  { root, cache, progress, signal }: BringContext,
): Promise<string> {
  const tools = await openLockedTools(root, { cache, progress, signal })
  const binary = await buildBinary({ root, cache, tools, progress, signal })
  const keyring = await openKeys(keysFolder())
  const agent = join(place, AGENT)
  const task = progress.begin('Copying update_engine, which this machine lacks')
  await ssh.copyIn(binary.path, agent, { silenceMs: SILENCE_MS_MAX })
  await ssh.output(`chmod 755 ${shellQuote(agent)}`)
  await storeRoot(ssh, keyring.newest.bytes)
  task.end(`${(binary.size / 1e6).toFixed(1)} MB`)
  return agent
}

/** `storeRoot` has a machine trust a root document, unless that of its image has a higher version. */
export async function storeRoot(ssh: Pick<Ssh, 'output'>, envelope: Uint8Array): Promise<void> {
  const text = Buffer.from(envelope).toString('base64')
  await ssh.output(
    `sudo install -d -m 700 /var/lib/update_engine && echo ${text} | base64 -d | sudo tee ${TRUSTED} >/dev/null`,
  )
}
