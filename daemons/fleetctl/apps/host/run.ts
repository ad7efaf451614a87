import type { AppBody, AppsBody } from '#lib/apps/shapes.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { appLines, appsLines, jsonText, linesText } from '../text.ts'
import { Appd, appPath } from './appd.ts'
import { control } from './control.ts'
import { drain, undrain } from './drain.ts'
import { exec, runOnce } from './exec.ts'
import { begin, confirm, follow, requireTerminal } from './follow.ts'
import { login, logout } from './login.ts'
import { printLogs } from './logs.ts'
import { existing, operands } from './named.ts'

type Run = (context: Context, appd: Appd) => Promise<number>

const RUNS: Readonly<Record<string, Run>> = {
  deploy: async (context, appd) => (await import('./deploy.ts')).deploy(context, appd),
  apps,
  rollback,
  undeploy,
  logs,
  exec,
  run: runOnce,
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
  const [name] = operands(context, 0, 1, 'apps [APP]')
  const body = name === undefined ? await appd.json<AppsBody>('GET', '/v1/apps') : await existing(appd, name)
  const lines = 'apps' in body ? appsLines(body) : appLines(body, Date.now())
  context.io.out(context.flags.on('json') ? jsonText(body) : linesText(lines))
  return 0
}

async function rollback(context: Context, appd: Appd): Promise<number> {
  const [name, number] = operands(context, 1, 2, 'rollback APP [REVISION]')
  if (number !== undefined && !/^[1-9]\d{0,8}$/.test(number))
    throw new Failure('a revision is a number; fleetctl apps APP lists them', 2)
  const abandon = context.flags.all('abandon')
  const body = {
    ...(number !== undefined && { revision: Number(number) }),
    ...(abandon.length > 0 && { abandon }),
  }
  const app = await existing(appd, name!)
  const send = () => appd.json<AppBody>('POST', `${appPath(app.name)}/rollback`, body)
  return await follow(appd, await begin(app.name, send, context.io), context)
}

async function undeploy(context: Context, appd: Appd): Promise<number> {
  const [word] = operands(context, 1, 1, 'undeploy APP')
  requireTerminal(context)
  const { name, home } = await existing(appd, word!)
  const deletes = context.flags.on('delete-data')
  const data =
    home === undefined
      ? '?'
      : deletes
        ? `, and DELETE its data on ${home.name}?`
        : `? Its data stays on ${home.name}.`
  await confirm(context, `Remove ${name}${data}`)
  const send = () => appd.json<AppBody>('DELETE', appPath(name) + (deletes ? '?data=delete' : ''))
  const status = await follow(appd, await begin(name, send, context.io), context)
  const { backups } = deletes
    ? await appd.json<AppsBody>('GET', '/v1/apps').catch(() => ({ backups: undefined }))
    : {}
  if (backups?.apps.some(row => row.name === name && row.last !== undefined))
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
