// The apps and services that a command line names.

import type { AppBody, AppsBody, ServiceBody } from '#lib/apps/shapes.ts'
import { nearest } from '#lib/text/nearest.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import type { Appd } from './appd.ts'

/** `operands` returns the words of a command, if there are enough and not too many. */
export function operands({ words }: Context, min: number, max: number, usage: string): readonly string[] {
  if (words.length < min || words.length > max) throw new Failure(`usage: fleetctl ${usage}`, 2)
  return words
}

/** `revisionIn` reads the number of a revision. @throws Failure */
export function revisionIn(word: string): number {
  if (/^[1-9]\d{0,8}$/.test(word)) return Number(word)
  throw new Failure('a revision is a number; fleetctl apps APP lists them', 2)
}

/** `existing` returns an app. @throws Failure with the nearest name */
export async function existing(appd: Appd, name: string, what = 'app'): Promise<AppBody> {
  const app = await appd.app(name)
  if (app !== undefined) return app
  const { apps = [] } = await appd.json<Partial<AppsBody>>('GET', '/v1/apps').catch(() => ({ apps: [] }))
  const meant = nearest(
    name,
    apps.map(one => one.name),
  )
  const hint = meant === undefined ? 'fleetctl apps lists them' : `did you mean ${meant}?`
  throw new Failure(`there is no ${what} ${JSON.stringify(name)}; ${hint}`)
}

/** `serviceOf` returns a service of an app. @throws Failure with the nearest name */
export function serviceOf(app: AppBody, name: string): ServiceBody {
  const service = app.services.find(one => one.name === name)
  if (service !== undefined) return service
  if (app.jobs?.some(job => job.name === name))
    throw new Failure(`${name} is a job; fleetctl run ${app.name} ${name} runs it`)
  const names = [...app.services, ...(app.jobs ?? [])].map(one => one.name)
  const meant = nearest(name, names)
  const hint = meant === undefined ? `it has: ${names.join(', ') || 'none'}` : `did you mean ${meant}?`
  throw new Failure(`${app.name} has no service ${JSON.stringify(name)}; ${hint}`)
}
