import { APPS_UNIT, instanceOf, isAppName } from '#lib/apps/names.ts'
import { nameFromArgument } from '#lib/fleet/unit/name.ts'
import type { Command, Context } from '../command.ts'

const VERBS = ['start', 'stop', 'restart']
const JOBS: Readonly<Record<string, string>> = {
  start: 'lets a job run at its times again. With the app, all jobs start',
  stop: "ends a job's run, and skips its times. With the app, all jobs stop",
}

/** `alsoForApps` lets `start`, `stop` and `restart` take an app and its services. It returns other commands as they are. */
export function alsoForApps(command: Command): Command {
  const { name, description } = command
  if (!VERBS.includes(name)) return command
  const order =
    name === 'stop' ? 'dependents first' : name === 'start' ? 'dependencies first' : 'one instance at a time'
  return {
    ...command,
    summary: `${name[0]!.toUpperCase()}${name.slice(1)} an app, some of its services, or units`,
    usage: `${command.usage} | APP [SERVICE...]`,
    description: `${description}\n\nfleetctl ${name} shop        all services of an app, ${order}\nfleetctl ${name} shop web    one of them${name === 'restart' ? '' : `\nfleetctl ${name} shop JOB    ${JOBS[name]}`}`,
    async run(context) {
      return (await meansApp(context)) ? await context.io.runApps!(name, context) : await command.run(context)
    },
  }
}

/** A unit or a unit's file of that name goes first. Words that name nothing are taken for a mistyped app. */
async function meansApp({ words, io, connect }: Context): Promise<boolean> {
  const [first = ''] = words
  const isFile = async (word: string): Promise<boolean> =>
    (await io.readFile(nameFromArgument(word)).catch(() => undefined)) !== undefined
  if (io.runApps === undefined || !isAppName(first) || (await isFile(first))) return false
  const client = await connect()
  const ours = (await client.unit(APPS_UNIT))?.options?.some(({ value }) => value === 'appd.service')
  if (!ours) return false
  const units = new Set((await client.units()).map(unit => unit.name))
  if (units.has(nameFromArgument(first))) return false
  const isApp = units.values().some(unit => instanceOf(unit)?.app === first)
  return isApp || !words.some(word => units.has(nameFromArgument(word)))
}
