import { describeFailure } from '#lib/errors.ts'
import { giveBackWhenQuiet } from '#lib/host/collect.ts'
import { printable } from '#lib/printable.ts'
import { passedSockets } from '../fleet/client.ts'
import { runDaemon } from './host/daemon.ts'

const HELP = `appd runs Compose projects as units of fleet: it plans, rolls out, creates containers and keeps their data.

usage: systemctl start appd

appd.socket starts it, and it exits after an idle minute if no app is deployed. It has no settings of its own:
it reaches etcd as fleet does. People use it through fleetctl deploy, and units through appctl.
`
const EXIT_MS = 200

/** `main` runs appd, and returns the status of the process. */
export async function main(args: string[]): Promise<number> {
  const descriptors = passedSockets(process.env, process.pid)
  const wantsHelp = args.some(word => /^--?h(elp)?$/.test(word))
  if (args.length > 0 || descriptors.length === 0) {
    if (!wantsHelp && args.length > 0)
      process.stderr.write(`appd: invalid arguments: ${printable(args.join(' '))}\n`)
    process[wantsHelp ? 'stdout' : 'stderr'].write(HELP)
    return wantsHelp ? 0 : 2
  }
  giveBackWhenQuiet()
  const ending = new AbortController()
  for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => ending.abort())
  try {
    return await runDaemon(
      descriptors.map(fd => ({ fd })),
      ending.signal,
    )
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    process.stderr.write(`${line}\n`)
    return 1
  } finally {
    ending.abort()
    // The image's binary waits for all connections, and those to fleet and etcd may stay open for a minute.
    setTimeout(() => process.exit(), EXIT_MS).unref()
  }
}

if (import.meta.main) void main(process.argv.slice(2)).then(status => process.exit(status))
