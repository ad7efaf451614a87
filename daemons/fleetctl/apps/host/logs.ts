import type { AppBody } from '#lib/apps/shapes.ts'
import type { Context } from '../../command.ts'
import { Failure, type Io } from '../../io.ts'
import { linesText } from '../text.ts'
import { type Appd, isPassing } from './appd.ts'
import { changesOf } from './follow.ts'

/** A unit that begins during `-f` is shown from its start. */
const NEW_UNIT_LINES = 1_000
const RETRY_MS = 3_000
/** The last lines of an instance that is gone may still be on their way. */
const LINGER_MS = 5_000

/** `Source` is the journal of one unit on one machine. */
interface Source {
  label: string
  /** The start of each of its lines. */
  prefix: string
  path: string
}

/** `printLogs` prints the journals of an app's instances, or of one service's. */
export async function printLogs(
  app: AppBody,
  service: string | undefined,
  context: Context,
  appd: Appd,
): Promise<number> {
  const { flags, io } = context
  const sources = sourcesOf(app, service)
  if (sources.length === 0)
    io.err(`${service ?? app.name} has no instance on any machine; see fleetctl apps ${app.name}\n`)
  if (flags.on('follow')) return await followLogs(app, service, context, appd)
  let status = 0
  for (const { label, prefix, path } of sources)
    try {
      await appd.lines(`${path}&lines=${flags.number('lines')}`, undefined, line =>
        io.out(linesText([prefix + line])),
      )
    } catch (error) {
      if (!(error instanceof Failure)) throw error
      io.err(linesText([`${label}: ${error.message}`]))
      status = 1
    }
  return status
}

function sourcesOf({ services }: AppBody, only: string | undefined): Source[] {
  const sources = services
    .filter(({ name }) => only === undefined || name === only)
    .flatMap(({ name, kind, instances }) =>
      instances.flatMap(({ unit, index, machine }) => {
        if (machine === undefined) return []
        const path = `/v1/units/${encodeURIComponent(unit)}/journal?machine=${machine.id}`
        return { label: `${name}.${kind === 'global' ? machine.name : index}`, path }
      }),
    )
  const width = Math.max(0, ...sources.map(({ label }) => label.length))
  return sources.map(source => ({ ...source, prefix: `${source.label.padEnd(width)} | ` }))
}

/** `followLogs` keeps a stream open for each instance, until the app is removed. */
async function followLogs(
  first: AppBody,
  service: string | undefined,
  { flags, io }: Context,
  appd: Appd,
): Promise<number> {
  const streams = new Map<string, AbortController>()
  try {
    for await (const app of changesOf(appd, first, io)) {
      if (app === undefined || app.phase === 'removed') break
      const sources = new Map(sourcesOf(app, service).map(source => [source.path, source]))
      for (const [path, stream] of streams) {
        if (sources.has(path)) continue
        streams.delete(path)
        void io.sleep(LINGER_MS).then(() => stream.abort())
      }
      for (const [path, source] of sources) {
        if (streams.has(path)) continue
        const stream = new AbortController()
        streams.set(path, stream)
        void keepPrinting(
          source,
          app === first ? flags.number('lines') : NEW_UNIT_LINES,
          stream.signal,
          appd,
          io,
        )
      }
    }
  } finally {
    for (const stream of streams.values()) stream.abort()
  }
  io.err(`${first.name} is removed\n`)
  return 0
}

/** `keepPrinting` tries again as long as the instance exists. It asks for old lines only until it has got some. */
async function keepPrinting(
  { label, prefix, path }: Source,
  lines: number,
  signal: AbortSignal,
  appd: Appd,
  io: Io,
): Promise<void> {
  let [wanted, hasWarned] = [lines, false]
  const print = (line: string): void => {
    wanted = 0
    hasWarned = false
    io.out(linesText([prefix + line]))
  }
  while (!signal.aborted) {
    try {
      await appd.lines(`${path}&lines=${wanted}&follow=1`, undefined, print, signal)
    } catch (error) {
      if (signal.aborted) return
      const next = isPassing(error) ? '; trying again, lines may be missing' : ''
      if (!hasWarned) io.err(linesText([`${label}: ${(error as Error).message}${next}`]))
      if (next === '') return
      hasWarned = true
    }
    await io.sleep(RETRY_MS)
  }
}
