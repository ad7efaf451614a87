// `fleetctl backups` and `fleetctl backup`.

import {
  checkKit,
  checkNewOffsite,
  type Kit,
  type Offsite,
  schemeOf,
  shownUrl,
  VARIABLES,
} from '#lib/apps/backup/offsite.ts'
import { type Protection, protectionLines } from '#lib/apps/backup/protection.ts'
import { NEWER_CHANGES, type PolicyChanges } from '#lib/apps/backup/settings.ts'
import {
  BACKUPS_PATH,
  type BackupRow,
  type BackupsBody,
  type MachineRow,
  type PointsBody,
  type PolicyBody,
} from '#lib/apps/backup/shapes.ts'
import { isOverdue } from '#lib/apps/backup/troubles.ts'
import { failoverLines } from '#lib/apps/failover/status.ts'
import type { AppsBody } from '#lib/apps/shapes.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { nearest } from '#lib/text/nearest.ts'
import type { Context } from '../../command.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import {
  damagePlan,
  deletionPlan,
  intervalPlan,
  placePlan,
  policyPlan,
  STAYS_OFFSITE,
} from '../backup-plans.ts'
import { backupsLines, madeLines, pointsLines } from '../backups.ts'
import { jsonText, linesText } from '../text.ts'
import type { Appd } from './appd.ts'
import { confirm, requireTerminal } from './follow.ts'
import { existing, operands } from './named.ts'

const POLICY_FLAGS = ['every', 'keep', 'on', 'pause', ...NEWER_CHANGES] as const

/** `backupPath` returns the path of some work on an app's backups. */
export function backupPath(name: string, work: string): string {
  return `${BACKUPS_PATH}/apps/${encodeURIComponent(name)}/${work}`
}

/** `backups` changes what its flags name, or else lists. */
export async function backups(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const [name] = operands(context, 0, 1, 'backups [APP]')
  const hasPlace = ['to', 'kit', 'ssh-key', 'known-hosts'].some(flag => flags.given(flag))
  const hasPolicy = [...POLICY_FLAGS, 'skip'].some(flag => flags.given(flag))
  if (hasPlace && name !== undefined)
    throw new Failure('all apps have one off-site place and one kit; leave out APP', 2)
  if (flags.on('delete') && (name === undefined || hasPolicy))
    throw new Failure('usage: fleetctl backups APP --delete', 2)
  if (flags.on('delete-damaged') && (flags.on('delete') || hasPolicy || hasPlace))
    throw new Failure('usage: fleetctl backups [APP] --delete-damaged', 2)
  if (flags.on('delete-damaged')) return await deleteDamaged(name, context, appd)
  if (flags.on('delete')) return await deletePoints(name!, context, appd)
  if (!hasPolicy && !hasPlace) return await list(name, context, appd)
  const offsite = hasPlace ? await offsiteOf(context) : undefined
  const words = POLICY_FLAGS.filter(flag => flags.given(flag)).map(flag => [flag, flags.text(flag)])
  const changes: PolicyChanges = { ...Object.fromEntries(words), skip: flags.all('skip') }
  const points = name !== undefined && changes.keep ? (await pointsOf(name, appd)).points : []
  const plan = hasPolicy ? policyPlan(name, changes, points) : []
  const needsBody = flags.given('to') || flags.given('offsite-every')
  const body = needsBody ? await appd.json<BackupsBody>('GET', BACKUPS_PATH) : { apps: [] }
  const hasInterval = Boolean(changes['offsite-every']) || body.apps.some(row => row.offsiteEveryMs)
  const to = flags.given('to') ? { offsite, present: body.offsite, hasInterval } : undefined
  const place = to ? offsite?.url : body.offsite
  plan.push(...intervalPlan(name, changes, { apps: body.apps, ...(place && { offsite: place }) }))
  plan.push(...placePlan(to, flags.text('kit')))
  // The kit alone changes nothing in the cluster.
  if (!(await mayProceed(context, plan, hasPolicy || to ? 'Change the backups?' : undefined))) return 0
  if (hasPolicy) {
    const route = NEWER_CHANGES.some(flag => flags.given(flag)) ? 'settings' : 'policy'
    await appd.lines(`${BACKUPS_PATH}/${route}`, { ...changes, app: name } as PolicyBody)
    io.out(linesText([`The backups of ${name ?? 'all apps'} have the new settings.`]))
  }
  if (hasPlace) await setPlace(offsite, context, appd, hasInterval)
  return 0
}

/** `backup` backs an app up now, and returns 0 only if each place has it and its test has passed. */
export async function backup(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const [word] = operands(context, 1, 1, 'backup APP')
  const [{ name }, isTested] = [await existing(appd, word!), flags.on('test')]
  const plan = `A backup of ${name} will be made while it runs${isTested ? ', and tested' : ''}.`
  if (!(await mayProceed(context, [plan], 'Back up?'))) return 0
  const row = await appd.lines<BackupRow>(backupPath(name, 'point'), { isTested })
  io.out(flags.on('json') ? jsonText(row) : linesText(madeLines(row, isTested)))
  return row.problems.offsite || (isTested && (row.test?.hasFailed || row.problems.damage)) ? 1 : 0
}

/** `readKit` reads the file that `--kit` has written. @throws Failure */
export async function readKit(path: string): Promise<Kit> {
  const text = await readText(path)
  try {
    return checkKit(JSON.parse(text))
  } catch (error) {
    // The parser's message would quote the password.
    throw new Failure(
      `${path}: ${describeFailure(error instanceof UserError ? error : undefined) ?? 'this is not a kit, since it is not JSON'}`,
    )
  }
}

async function list(name: string | undefined, { flags, io }: Context, appd: Appd): Promise<number> {
  const body = await appd.json<BackupsBody>('GET', BACKUPS_PATH)
  const machines = await appd.lines<MachineRow[]>(`${BACKUPS_PATH}/machines`, {})
  // Backups are most needed when something is broken, so they are listed without the state of failover.
  const { apps } = await appd.json<AppsBody>('GET', '/v1/apps').catch(error => {
    io.err(linesText([`note: the state of failover is unknown: ${describeFailure(error) ?? error.message}`]))
    return { apps: [] as AppsBody['apps'] }
  })
  const now = Date.now()
  const withFailover = (row: BackupRow) => ({
    ...row,
    failover: apps.find(app => app.name === row.name)?.failover,
  })
  if (name === undefined) {
    const rows = body.apps.map(withFailover)
    const states = rows.flatMap(row =>
      row.failover ? `${row.name}: ${failoverLines(row.failover, now)[0]}` : [],
    )
    io.out(
      flags.on('json')
        ? jsonText({ ...body, apps: rows, machines })
        : linesText([...backupsLines(body, machines, now), ...states]),
    )
    return [...body.apps, ...(body.cluster ? [body.cluster] : [])].some(row => isOverdue(row, now)) ? 1 : 0
  }
  const points = await pointsOf(name, appd)
  const known = body.apps.find(row => row.name === name)
  if (known === undefined && points.points.length === 0) throw unknownApp(name, body)
  const row = withFailover(known ?? { name, everyMs: 0, problems: {}, notes: [] })
  io.out(
    flags.on('json')
      ? jsonText({ ...row, ...points, notes: [...row.notes, ...points.notes] })
      : linesText([
          ...pointsLines(row, points, machines, now),
          ...(row.failover ? failoverLines(row.failover, now) : []),
        ]),
  )
  return isOverdue(row, now) ? 1 : 0
}

function unknownApp(name: string, { apps }: BackupsBody): Failure {
  const meant = nearest(
    name,
    apps.map(row => row.name),
  )
  return new Failure(
    `no app ${JSON.stringify(name)} has data or backups; ${meant ? `did you mean ${meant}?` : 'fleetctl backups lists them'}`,
  )
}

async function deletePoints(name: string, context: Context, appd: Appd): Promise<number> {
  if (!context.flags.on('dry-run')) requireTerminal(context)
  const isAppendOnly = (await appd.json<BackupsBody>('GET', BACKUPS_PATH)).protection?.isAppendOnly === true
  const plan = deletionPlan(name, await pointsOf(name, appd), Date.now(), isAppendOnly)
  if (!(await mayProceed(context, plan))) return 0
  await confirm(
    context,
    `DELETE all backups of ${name}${isAppendOnly ? ' on the machines' : ', also off-site'}?`,
  )
  const places = await appd.lines<string[]>(backupPath(name, 'delete'), {})
  context.io.out(
    linesText([
      places.length === 0
        ? `${name} has no backups${isAppendOnly ? ' on the machines' : ''}`
        : `The backups of ${name} are deleted: ${places.join(', ')}`,
    ]),
  )
  return 0
}

async function deleteDamaged(name: string | undefined, context: Context, appd: Appd): Promise<number> {
  if (!context.flags.on('dry-run')) requireTerminal(context)
  const body = await appd.json<BackupsBody>('GET', BACKUPS_PATH)
  const rows = body.apps.filter(row => row.name === (name ?? row.name))
  if (name !== undefined && rows.length === 0) throw unknownApp(name, body)
  const plan: string[] = []
  for (const row of rows) plan.push(...damagePlan(row.name, (await pointsOf(row.name, appd)).points))
  plan.push(
    ...(name === undefined ? ["The damaged backups of the cluster's keys will be deleted."] : []),
    'Files of snapshots that cannot be read will be deleted on the machines.',
    ...(body.protection?.isAppendOnly ? [STAYS_OFFSITE] : []),
    ...rows.flatMap(({ problems }) => (problems.damage ? `note: ${problems.damage.why}` : [])),
  )
  if (!(await mayProceed(context, plan))) return 0
  await confirm(context, 'DELETE the damaged backups?')
  const lines = await appd.lines<string[]>(`${BACKUPS_PATH}/delete-damaged`, { app: name })
  context.io.out(linesText(lines.length === 0 ? ['No backup is damaged.'] : lines))
  return 0
}

function pointsOf(name: string, appd: Appd): Promise<PointsBody> {
  return appd.lines<PointsBody>(backupPath(name, 'points'), {})
}

/** `offsiteOf` reads the place of a flag, with its login. It refuses all that it can before the cluster is asked. */
export async function offsiteOf({ flags, io }: Context, urlFlag = 'to'): Promise<Offsite | undefined> {
  const url = flags.text(urlFlag)
  const files = ['ssh-key', 'known-hosts'].filter(flag => flags.given(flag))
  if (flags.given('kit') && flags.text('kit') === '') throw new Failure('--kit has an empty value', 2)
  const urls = ['to', 'from'].flatMap(flag => (flags.find(flag) ? flags.text(flag) : []))
  if (files.length > 0 && !urls.some(one => schemeOf(one) === 'sftp'))
    throw new Failure(`--${files[0]} belongs to --to sftp:…`, 2)
  if (url === '') return undefined
  const read = async (path: string | undefined): Promise<string> => (path ? await readText(path) : '')
  const variables = Object.values(VARIABLES)
    .flat()
    .map(name => [name, io.env[name] ?? ''])
  const offsite = checkNewOffsite({
    url,
    variables: Object.fromEntries(variables),
    sshKey: await read(flags.text('ssh-key')),
    knownHosts: await read(flags.text('known-hosts')),
    cacert: await read(io.env.RESTIC_CACERT),
  })
  if (!flags.given('kit'))
    throw new Failure('--to needs --kit FILE: nothing can be restored from there without that file', 2)
  return offsite
}

/** `setPlace` has the kit on this computer's disk before anything is stored that only it can open. */
export async function setPlace(
  offsite: Offsite | undefined,
  { flags, io }: Context,
  appd: Appd,
  hasInterval = false,
): Promise<void> {
  const path = flags.text('kit')
  if (path !== '') {
    const kit = await appd.lines<Kit>(`${BACKUPS_PATH}/kit`, { offsite })
    const old = (await isThere(path)) ? await readKit(path).catch(() => undefined) : kit
    if (old?.password !== kit.password)
      throw new Failure(`${path} exists, and is not the kit of this cluster; name another file`)
    await replaceFile(path, `${JSON.stringify(kit, undefined, 2)}\n`, { mode: 0o600 })
  }
  const { protection } = flags.given('to')
    ? await appd.lines<{ protection?: Protection }>(`${BACKUPS_PATH}/offsite`, { offsite })
    : {}
  const copies = offsite
    ? `${hasInterval ? 'Backups are' : 'Each backup is'} now also sent to ${shownUrl(offsite.url)}.`
    : 'No more backups are sent off-site. Those that are there stay.'
  io.out(
    linesText([
      ...(flags.given('to') ? [copies] : []),
      ...(protection ? protectionLines(protection) : []),
      ...(path ? [`Keep ${path} outside the cluster: nothing can be restored without it.`] : []),
    ]),
  )
}
