// `fleetctl restore`, `move` and `recover`.

import { parseBefore } from '#lib/apps/backup/break-in.ts'
import {
  BACKUPS_PATH,
  type MachineRow,
  type RecoverBeforeBody,
  type RecoverBody,
  type RecoveryBody,
  type TransferBody,
  type TransferPlan,
} from '#lib/apps/backup/shapes.ts'
import { printable } from '#lib/printable.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { failureLines, linesText } from '../text.ts'
import type { Appd } from './appd.ts'
import { backupPath, offsiteOf, readKit, setPlace } from './backups.ts'
import { begin, confirm, follow, requireTerminal, whenAvailable } from './follow.ts'
import { existing, operands } from './named.ts'

/** `restore` also serves an app that etcd does not know. */
export async function restore(context: Context, appd: Appd): Promise<number> {
  const { flags } = context
  const [name, point] = operands(context, 1, 2, 'restore APP [BACKUP]')
  if (point !== undefined && !/^\d+(g\d+)?$/.test(point))
    throw new Failure(`BACKUP must be a number; fleetctl backups ${name} lists them`, 2)
  if (flags.given('home') && flags.text('home') === '') throw new Failure('--home has an empty value', 2)
  const request = {
    ...(point && { point }),
    ...(flags.given('home') && { home: flags.text('home') }),
    isDataOnly: flags.on('data-only'),
    ...(flags.on('allow-damaged') && { allowsDamage: true }),
  }
  const status = await transfer('restore', name!, request, context, appd)
  if (request.allowsDamage && !flags.on('dry-run') && !flags.on('no-block'))
    await nameLost(name!, context, appd)
  return status
}

/** `move` returns 0 when the app runs on its new home. */
export async function move(context: Context, appd: Appd): Promise<number> {
  const [word, home] = operands(context, 2, 2, 'move APP MACHINE')
  return await transfer('move', (await existing(appd, word!)).name, { home: home! }, context, appd)
}

/** `recover` follows the roll-out of each app, and returns 0 if all run. */
export async function recover(context: Context, appd: Appd): Promise<number> {
  const { flags, io } = context
  const [path] = operands(context, 1, 1, 'recover KIT')
  const homes = flags.all('home').map(word => /^([^=]+)=(.+)$/.exec(word)?.slice(1))
  if (homes.includes(undefined)) throw new Failure('--home takes APP=MACHINE', 2)
  const earlier = await earlierOf(context)
  if (!flags.on('dry-run')) requireTerminal(context)
  const request = {
    kit: await readKit(path!),
    homes: Object.fromEntries(homes as string[][]),
    isTrial: flags.on('trial'),
  }
  const route = `${BACKUPS_PATH}/${earlier ? 'recover-before' : 'recover'}`
  const ask = (isPlan: boolean, more = {}) =>
    appd.lines<RecoveryBody>(route, { ...request, ...earlier, ...more, isPlan } satisfies RecoverBody)
  const plan = await whenAvailable(() => ask(true), io)
  const leftOut = (line: string): string => `left out: ${line}`
  io.out(
    linesText([...plan.lines, ...plan.notes.map(note => `note: ${note}`), ...plan.failures.map(leftOut)]),
  )
  if (flags.on('dry-run')) return plan.failures.length === 0 ? 0 : 1
  await confirm(context, 'Recover?')
  if (earlier) await setPlace(earlier.to, context, appd)
  let body = await ask(false, { digest: plan.digest })
  const { apps, failures } = body
  io.out(linesText(failures.filter(line => !plan.failures.includes(line)).map(leftOut)))
  let status = failures.length === 0 ? 0 : 1
  for (const name of apps) {
    // It may have failed while another was followed.
    const app = await existing(appd, name)
    io.out(linesText([`${name}:`, ...(app.failure ? failureLines(app.failure) : [])]))
    status = (await follow(appd, app, context)) || status
  }
  if (body.isStillTrial && status === 0 && !flags.on('no-block')) {
    body = await ask(false, { isSequel: true })
    io.out(linesText(body.failures.map(leftOut)))
    if (body.isStillTrial || body.failures.length > 0) status = 1
  }
  const again = status === 0 ? [] : ['mend what has failed, and run this command again']
  io.out(linesText(['Left to do:', ...[...again, ...body.todo].map(line => `  ${line}`)]))
  return status
}

/** `earlierOf` reads `--before`, and the flags that belong to it. */
async function earlierOf(
  context: Context,
): Promise<Pick<RecoverBeforeBody, 'before' | 'from' | 'to'> | undefined> {
  const { flags } = context
  if (!flags.given('before')) {
    const stray = ['from', 'to', 'kit', 'ssh-key', 'known-hosts'].find(flag => flags.given(flag))
    if (stray !== undefined) throw new Failure(`--${stray} belongs to --before`, 2)
    return undefined
  }
  if (flags.on('trial')) throw new Failure('--before writes nothing to the old place, and has no --trial', 2)
  if (['from', 'to', 'kit'].some(flag => flags.text(flag) === ''))
    throw new Failure(
      '--before needs --from COPY, --to NEW-PLACE and --kit NEW-KIT; see fleetctl help recover',
      2,
    )
  const before = parseBefore(flags.text('before'), Date.now())
  return { before, from: (await offsiteOf(context, 'from'))!, to: (await offsiteOf(context))! }
}

async function nameLost(name: string, { io }: Context, appd: Appd): Promise<void> {
  const [{ home }, machines] = [
    await existing(appd, name),
    await appd.lines<MachineRow[]>(`${BACKUPS_PATH}/machines`, {}),
  ]
  const { lost = {} } = machines.find(({ id }) => id === home?.id) ?? {}
  const paths = Object.hasOwn(lost, name) ? lost[name]! : []
  const heading =
    'These files are damaged in the backup, and are left out. What remains of one is beside it, as NAME.orlop-damaged:'
  if (paths.length > 0) io.out(linesText([heading, ...paths.map(path => `  ${printable(path)}`)]))
}

async function transfer(
  verb: 'restore' | 'move',
  name: string,
  request: TransferBody,
  context: Context,
  appd: Appd,
): Promise<number> {
  const { flags, io } = context
  if (!flags.on('dry-run')) requireTerminal(context)
  const ask = (body: TransferBody) => appd.lines<TransferPlan>(backupPath(name, verb), body)
  const { lines, notes, refusals, order } = await whenAvailable(() => ask(request), io)
  if (refusals.length > 0) {
    io.err(linesText([...refusals, 'Nothing was changed.']))
    return 1
  }
  io.out(linesText([...lines, ...notes.map(note => `note: ${note}`)]))
  if (flags.on('dry-run')) return 0
  await confirm(context, verb === 'move' ? 'Move?' : 'Restore?')
  const begun = await begin(name, async () => (await ask(order)).app!, io)
  const status = await follow(appd, begun, context)
  // A transfer that somebody turns back ends at the same revision, and would look like a success.
  const { generation } = flags.on('no-block') || status !== 0 ? {} : await existing(appd, name)
  if (generation === undefined || generation > begun.generation!) return status
  throw new Failure(`the ${verb} was rolled back, and the data is as it was`)
}
