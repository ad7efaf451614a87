import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { APPD_SOCKET } from '#lib/apps/shapes.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { call } from '../api/host/call.ts'
import { unfence } from '../failover/host/unfence.ts'
import { runHooks } from '../units/host/hooks.ts'
import { SiteAway } from '../world.ts'

const HELP = `appctl lets the unit of an app ask this machine's appd. People use fleetctl, except for unfence.

usage: appctl create UNIT     checks its data, gets its image, and creates its container
       appctl claim UNIT      does that for the run of a job, and fails if the run has begun before
       appctl ready UNIT      runs its post_start, waits until the container is healthy, and gives it its names
       appctl pre-stop UNIT   runs its pre_stop
       appctl unfence APP     runs an app that is frozen for lack of a lease, until etcd or its backup machine answers.
                              If it has failed over meanwhile, it runs twice, and what it writes here is set aside
`
/** appd or meshd may restart, and etcd may be away for a while. */
const TRIES_MAX = 30
const RETRY_MS = 2_000
/** appd has been answering if a call lasts this long. Its restarts during a long recovery must not add up. */
const LONG_WAIT_MS = 5 * 60_000

/** `main` runs appctl, and returns the status of the process. */
export async function main(args: string[], socketPath = APPD_SOCKET, root = ''): Promise<number> {
  const [verb = '', unit] = args
  const wantsHelp = args.some(word => /^--?h(elp)?$/.test(word))
  if (
    wantsHelp ||
    !['create', 'claim', 'ready', 'pre-stop', 'unfence'].includes(verb) ||
    unit === undefined ||
    args.length > 2
  ) {
    if (!wantsHelp && args.length > 0)
      process.stderr.write(`appctl: invalid arguments: ${printable(args.join(' '))}\n`)
    process[wantsHelp ? 'stdout' : 'stderr'].write(HELP)
    return wantsHelp ? 0 : 2
  }
  const say = (line: string): void => void process.stderr.write(`${printable(line)}\n`)
  if (verb === 'unfence') return await unfence(unit, say, root)
  if (verb === 'ready' || verb === 'pre-stop')
    try {
      await runHooks(verb === 'ready' ? 'post_start' : 'pre_stop', unit, root, bytes =>
        process.stderr.write(bytes),
      )
      if (verb === 'pre-stop') return 0
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      say(error.message)
      return 1
    }
  const body = verb === 'claim' ? { token: randomUUID() } : {}
  for (let tries = 1; ; tries++) {
    const askedAt = performance.now()
    try {
      await call(
        { name: 'this machine', socketPath },
        `/v1/units/${encodeURIComponent(unit)}/${verb}`,
        body,
        say,
      )
      return 0
    } catch (error) {
      if (!(error instanceof SiteAway || error instanceof UserError)) throw error
      if (verb === 'ready' && performance.now() - askedAt > LONG_WAIT_MS) tries = 1
      const isLast = error instanceof UserError || tries >= TRIES_MAX
      if (isLast || tries === 1) say(error.message)
      if (isLast) return 1
      await pause(RETRY_MS)
    }
  }
}

if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
