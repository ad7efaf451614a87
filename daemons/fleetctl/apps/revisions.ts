// The texts about an app's revisions: what each holds, and the plans of a rollback and a removal.

import { portName, portWay, publishedOf } from '#lib/apps/access/published.ts'
import { allRoutes } from '#lib/apps/ingress/rules.ts'
import { toText } from '#lib/apps/ingress/spelling.ts'
import { urlOf } from '#lib/apps/ingress/wants.ts'
import type { AppBody, Change, RollbackPlan } from '#lib/apps/shapes.ts'
import { Failure } from '../io.ts'
import { deployText } from './past.ts'

/** A first revision of many services must not push the state of the app off the screen. */
const HISTORY_LINES_MAX = 8

/** `changeLines` aligns the lines of a plan. */
export function changeLines(changes: readonly Change[]): string[] {
  const width = Math.max(0, ...changes.filter(({ detail }) => detail !== '').map(({ name }) => name.length))
  return changes.map(({ sign, name, detail }) => `  ${sign} ${name.padEnd(width)}  ${detail}`)
}

/** `historyLines` shows what the oldest kept revision holds, and what each later one has changed. */
export function historyLines(app: AppBody): string[] {
  return app.revisions.flatMap(revision => {
    const content = app.contents?.find(one => one.revision === revision)
    const deployed = deployText(app, revision)
    if (deployed === '' && content === undefined) return []
    const lines = changeLines(content?.changes ?? content?.holds ?? [])
    const more = lines.length - HISTORY_LINES_MAX
    return [
      `${revision}: ${deployed}`,
      ...lines.slice(0, HISTORY_LINES_MAX),
      ...(more > 0
        ? [`  and ${more} more; fleetctl apps ${app.name} ${revision} shows all that it holds`]
        : []),
    ].map(line => `  ${line}`)
  })
}

/** `revisionLines` shows all that a revision holds. @throws Failure */
export function revisionLines(app: AppBody, revision: number): string[] {
  requireKept(app, revision)
  const content = app.contents?.find(one => one.revision === revision)
  if (content === undefined)
    throw new Failure("this machine's appd cannot show what a revision holds; update the machines")
  return [withDeploy(`${app.name}, revision ${revision}`, app, revision), ...changeLines(content.holds)]
}

/** `rollbackLines` shows a rollback like a deploy. */
export function rollbackLines({ revision, from, changes, notes }: RollbackPlan, app: AppBody): string[] {
  const way = from === 0 || from === revision ? 'to revision' : `from revision ${from} back to`
  return [
    withDeploy(`${app.name}, ${way} ${revision}`, app, revision),
    ...changeLines(changes),
    ...notes.map(note => `note: ${note}`),
  ]
}

/** `outlineOfRollback` is the plan for an appd that makes none. It chooses the revision as that appd does. */
export function outlineOfRollback(app: AppBody, asked: number | undefined): RollbackPlan {
  const { name, phase, good, target, before } = app
  const revision = asked ?? (phase === 'running' || phase === 'removed' ? before : good)
  if (revision === 0)
    throw new Failure(`${name} has no revision that ran before; its revisions are: ${keptText(app)}`)
  requireKept(app, revision)
  const notes = [
    "this machine's appd is too old to say which services, ports and routes change: all become as in that revision",
  ]
  return { app: name, revision, from: target, deployedAt: [], changes: [], notes }
}

/** `undeployLines` is the plan of a removal. */
export function undeployLines(app: AppBody, deletesData: boolean): string[] {
  const { name, target, services, jobs = [], ports, home, data = [] } = app
  const gone = (name: string, detail: string): Change => ({ sign: '-', name, detail })
  return [
    `${name}${target === 0 ? '' : `, revision ${target},`} is to be removed`,
    ...changeLines([
      ...[...services, ...jobs].map(one => gone(one.name, one.image)),
      ...(app.published ?? publishedOf({ ports, services: [] })).map(one =>
        gone(portName(one), portWay(one)),
      ),
      ...allRoutes(app).map(route => gone(urlOf(route), `-> ${toText(route)}`)),
      ...(home && deletesData
        ? [
            gone(
              'its data',
              `is DELETED on ${home.name}, with the copies that moves and restores have left on other machines`,
            ),
          ]
        : []),
    ]),
    ...(home && deletesData && data.length > 0
      ? [
          `note: its data is ${data.join(', ')}. Data stays if another app uses it, or it was not made for this one`,
          'note: data that backups skip cannot be restored',
        ]
      : []),
    ...(home && !deletesData ? [`note: its data stays on ${home.name}`] : []),
  ]
}

function requireKept(app: AppBody, revision: number): void {
  if (!app.revisions.includes(revision))
    throw new Failure(`${app.name} has no revision ${revision}; its revisions are: ${keptText(app)}`)
}

function keptText({ revisions }: AppBody): string {
  return revisions.join(', ') || 'none'
}

function withDeploy(head: string, app: AppBody, revision: number): string {
  const deployed = deployText(app, revision)
  return deployed === '' ? head : `${head}, ${deployed}`
}
