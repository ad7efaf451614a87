import { BACKUPS_PATH, type BackupsBody } from '#lib/apps/backup/shapes.ts'
import type { AppBody, AppsBody } from '#lib/apps/shapes.ts'
import { allWithTraffic, withTraffic } from '#lib/apps/traffic/routes.ts'
import { TRAFFIC_PATH, type TrafficBody } from '#lib/apps/traffic/shapes.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure, type Io } from '../../io.ts'
import { revisionLines, undeployLines } from '../revisions.ts'
import { appLines, appsLines, jsonText, linesText } from '../text.ts'
import { Appd, appPath, isUnknownPath } from './appd.ts'
import { control } from './control.ts'
import { drain, undrain } from './drain.ts'
import { exec, runOnce } from './exec.ts'
import { begin, confirm, follow, requireTerminal } from './follow.ts'
import { login, logout } from './login.ts'
import { printLogs } from './logs.ts'
import { existing, operands, revisionIn } from './named.ts'
import { rollback } from './rollback.ts'

type Run = (context: Context, appd: Appd) => Promise<number>

const RUNS: Readonly<Record<string, Run>> = {
  deploy: async (context, appd) => (await import('./deploy.ts')).deploy(context, appd),
  redeploy: async (context, appd) => (await import('./redeploy.ts')).redeploy(context, appd),
  apps,
  rollback,
  undeploy,
  logs,
  exec,
  run: runOnce,
  'port-forward': async (context, appd) => (await import('./forward.ts')).portForward(context, appd),
  maintenance: async (context, appd) => (await import('./maintenance.ts')).maintenance(context, appd),
  cp: async (context, appd) => (await import('./copy.ts')).copy(context, appd),
  start: control('start'),
  stop: control('stop'),
  restart: control('restart'),
  export: exportApp,
  login,
  logout,
  drain,
  undrain,
  backups: async (context, appd) => (await import('./backups.ts')).backups(context, appd),
  backup: async (context, appd) => (await import('./backups.ts')).backup(context, appd),
  restore: async (context, appd) => (await import('./restore.ts')).restore(context, appd),
  move: async (context, appd) => (await import('./restore.ts')).move(context, appd),
  recover: async (context, appd) => (await import('./restore.ts')).recover(context, appd),
  alerts: async (context, appd) => (await import('./alerts.ts')).alerts(context, appd),
  dns: async (context, appd) => (await import('./dns.ts')).dns(context, appd),
}

/** `runApps` runs one of the commands for apps. */
export async function runApps(command: string, context: Context): Promise<number> {
  const appd = new Appd(context)
  try {
    return await RUNS[command]!(context, appd)
  } finally {
    await appd.close()
    // The process exits at once, and a pipe takes long output only bit by bit.
    await new Promise(resolve => process.stdout.write('', resolve))
  }
}

async function apps(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const [name, number] = operands(context, 0, 2, 'apps [APP [REVISION]]')
  if (number !== undefined) {
    const [revision, app] = [revisionIn(number), await existing(appd, name!)]
    const lines = revisionLines(app, revision)
    io.out(
      flags.on('json') ? jsonText(app.contents?.find(one => one.revision === revision)) : linesText(lines),
    )
    return 0
  }
  const asked = appd.json<TrafficBody>('GET', TRAFFIC_PATH)
  // If the apps cannot be read either, that is the one error to tell.
  asked.catch(() => {})
  const found = await (name === undefined ? appd.json<AppsBody>('GET', '/v1/apps') : existing(appd, name))
  const traffic = await optional("the routes' requests", asked, io)
  const body = 'apps' in found ? allWithTraffic(found, traffic) : withTraffic(found, traffic)
  const lines =
    'apps' in body ? appsLines(body) : appLines(body, Date.now(), await backupOfLost(appd, body, io))
  io.out(flags.on('json') ? jsonText(body) : linesText(lines))
  return 0
}

/** `optional` returns an answer that a command can do without. A failure gets a line, unless an older appd lacks the route. */
async function optional<T>(what: string, answer: Promise<T>, io: Io): Promise<T | undefined> {
  try {
    return await answer
  } catch (error) {
    if (!(error instanceof Failure)) throw error
    if (!isUnknownPath(error)) io.err(linesText([`cannot read ${what}: ${error.message}`]))
    return undefined
  }
}

/** `backupOfLost` returns the time of the last backup of an app that waits for its home. */
async function backupOfLost(
  appd: Appd,
  { name, home, transfer }: AppBody,
  io: Io,
): Promise<number | undefined> {
  if (home?.isUp !== false || transfer !== undefined) return undefined
  const backups = await optional('the backups', appd.json<BackupsBody>('GET', BACKUPS_PATH), io)
  return backups?.apps.find(row => row.name === name)?.last?.at
}

async function undeploy(context: Context, appd: Appd): Promise<number> {
  const { flags } = context
  const [word] = operands(context, 1, 1, 'undeploy APP')
  if (!flags.on('dry-run')) requireTerminal(context)
  const app = await existing(appd, word!)
  const { name, home } = app
  const deletes = flags.on('delete-data')
  const plan = undeployLines(app, deletes)
  if (!(await mayProceed(context, plan))) return 0
  const data =
    home === undefined
      ? '?'
      : deletes
        ? `, and DELETE its data on ${home.name}?`
        : `? Its data stays on ${home.name}.`
  await confirm(context, `Remove ${name}${data}`)
  // The question may have waited for long, while somebody deployed or moved the app.
  if (!flags.on('yes') && `${undeployLines(await existing(appd, name), deletes)}` !== `${plan}`)
    throw new Failure(`${name} has changed since the plan; run the command again to see the new one`)
  const send = () => appd.json<AppBody>('DELETE', appPath(name) + (deletes ? '?data=delete' : ''))
  const status = await follow(appd, await begin(name, send, context.io), context)
  const rest = deletes
    ? await optional('the backups', appd.json<AppsBody>('GET', '/v1/apps'), context.io)
    : undefined
  if (rest?.backups?.apps.some(row => row.name === name && row.last !== undefined))
    context.io.out(linesText([`note: its backups stay; fleetctl backups ${name} --delete deletes them`]))
  return status
}

async function logs(context: Context, appd: Appd): Promise<number> {
  const [name, service] = operands(context, 1, 2, 'logs APP [SERVICE]')
  const app = await existing(appd, name!)
  return await printLogs(app, service, context, appd)
}

async function exportApp(context: Context, appd: Appd): Promise<number> {
  const { flags } = context
  const [name, file = flags.text('output')] = operands(
    context,
    1,
    flags.given('output') ? 1 : 2,
    'export APP [FILE]',
  )
  return await (await import('./export.ts')).exportData(name!, file === '-' ? '' : file, context, appd)
}
