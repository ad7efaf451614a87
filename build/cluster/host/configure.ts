// Brings machines to what the folder says.

import { encodeDeployKeys } from '#lib/apps/deploy-keys.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { readFindings } from '../../host/findings.ts'
import { type Change, changeOf, type Wanted } from '../changes.ts'
import { deployKeysIn } from '../deploy-keys.ts'
import { policyOf } from '../firewall.ts'
import type { Applied } from '../lineage.ts'
import { type Login, parseLogins } from '../logins.ts'
import type { Script } from '../script.ts'
import { AWAIT_APPLY, applyScript, confirmScript, UNDO_S } from '../scripts/apply.ts'
import { readSettled } from '../scripts/settle.ts'
import type { Machine, Settings } from '../settings.ts'
import { answering, type Seen, type Surveyed } from '../survey.ts'
import { userDataOf } from '../user-data.ts'
import { type Folder, LOGINS_FILE } from './folder.ts'
import { buildMistakes } from './recipes.ts'
import { type PollResult, type Session, shown, until } from './session.ts'
import { Unreachable } from './shell.ts'

/** `Pending` is a machine that differs from the folder. */
export interface Pending {
  machine: Machine
  seen: Seen
  wanted: Wanted
  change: Change
}

const ANY_SECRET = '0'.repeat(64)
/** The new login must come before the machine undoes the change. */
const CONFIRM_MS_MAX = (UNDO_S * 1000) / 2

/** `mistakesIn` checks the settings as a build will, and the user-data as each machine will. It returns a line for each mistake. */
export async function mistakesIn(
  folder: Folder,
  settings: Settings,
  logins: readonly Login[],
): Promise<string[]> {
  if (logins.length === 0) return [`${folder.shown(LOGINS_FILE)} has no key, so nobody could log in`]
  const mistakes = new Set([...keyMistakes(folder, logins), ...(await buildMistakes(folder, settings))])
  for (const machine of settings.machines) {
    const additions = folder.additionsFor(machine.name)
    try {
      const text = userDataOf(machine, { settings, logins, secret: ANY_SECRET }, additions)
      const alone = await Promise.all(
        additions.map(async ({ file, text }) => ({ file, ...(await readFindings(Buffer.from(text), file)) })),
      )
      for (const { message, path } of (await readFindings(Buffer.from(text), machine.name)).findings) {
        // The merged text is nobody's file, so the line comes from the addition that has the same mistake.
        const places = alone.flatMap(({ file, findings }) =>
          findings.flatMap(one => (one.message === message ? `${file}:${one.line}` : [])),
        )
        mistakes.add(printable(`${places[0] ?? `the user-data of ${machine.name}, ${path}`}: ${message}`))
      }
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      mistakes.add(describeFailure(error)!)
    }
  }
  return [...mistakes]
}

function keyMistakes(folder: Folder, logins: readonly Login[]): string[] {
  try {
    parseLogins(folder.files[LOGINS_FILE] ?? '', folder.shown(LOGINS_FILE))
    deployKeysIn(folder.files, logins, name => folder.shown(name))
    return []
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    return [describeFailure(error)!]
  }
}

/**
 * `pendingOf` compares the machines that answer with the folder. Each keeps the secret with which it joined, so that a
 * new one restarts nothing.
 *
 * @param secret for those that have none yet
 */
export function pendingOf(
  folder: Folder,
  cluster: readonly Surveyed[],
  secret = ANY_SECRET,
  settings = folder.settings,
): Pending[] {
  const { logins } = folder
  const deployKeys = encodeDeployKeys(folder.deployKeys)
  return answering(cluster).flatMap(({ machine, seen }) => {
    const userData = userDataOf(
      machine,
      { settings, logins, secret: seen.secret ?? secret },
      folder.additionsFor(machine.name),
    )
    const wanted = {
      userData,
      network: folder.networkOf(machine.name),
      policy: policyOf(settings),
      deployKeys,
    }
    const change = changeOf(seen, wanted)
    return change === undefined ? [] : { machine, seen, wanted, change }
  })
}

/** `pendingLines` lists changes, those of several machines together. */
export function pendingLines(pending: readonly Pending[]): string[] {
  const groups = Map.groupBy(pending, ({ seen, change }) =>
    seen.secret === undefined ? '  joins the cluster' : change.lines.join('\n'),
  )
  return [...groups].flatMap(([lines, group]) => [
    `${group.map(({ machine }) => machine.name).join(', ')}:`,
    ...lines.split('\n').map(line => `  ${line}`),
  ])
}

/**
 * `configure` changes one machine, and confirms that by a new login.
 * @returns the units that this login has not waited for
 * @throws UserError
 */
export async function configure(
  session: Session,
  { machine, seen, wanted, change }: Pending,
  record?: Applied,
): Promise<string[]> {
  const { name } = machine
  return await shown(session, `${name}: applying the configuration`, async () => {
    const shell = await session.reach.machine(machine)
    let isCut = false
    // A change of the network may cut the connection. The machine then goes on alone, and has the errors in its log.
    const output = await shell
      .run(applyScript(seen.identity!, wanted, change))
      .catch(async (error: unknown) => {
        if (!(error instanceof Unreachable)) throw error
        await shell.hangUp()
        isCut = true
        return `the connection broke: ${error.reason}`
      })
    const { units, lines: errors } = readSettled(output)
    const fresh = await session.reach.machine(machine, true)
    const restart = change.isLoginsOnly ? '' : ', and restarts'
    const locked = (why: string) =>
      new UserError(
        `${name} lets you in no more (${why})`,
        `it undoes the change within ${UNDO_S / 60} minutes${restart}`,
      )
    const attempt = async (script: Script): Promise<PollResult<string>> => {
      try {
        return { value: await fresh.run(script) }
      } catch (error) {
        if (!(error instanceof Unreachable)) throw error
        if (error.isRefused) throw locked(error.reason)
        return { why: error.reason }
      }
    }
    const logInAndRun = (script: Script) =>
      until(session, CONFIRM_MS_MAX, () => attempt(script), locked).finally(() => fresh.hangUp())
    // A login from before the end of the change proves nothing.
    if (isCut) await logInAndRun(AWAIT_APPLY)
    await logInAndRun(confirmScript(errors.length === 0, record))
    if (errors.length > 0)
      throw new UserError(
        `${name} has applied only a part: ${printable(errors.join('; '))}`,
        'mend that, and type the command again',
      )
    return units
  })
}
