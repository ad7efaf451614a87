// `remove` of the last machine. The folder, the keys and the releases stay, so that `create` can start over.

import { describeFailure, UserError } from '#lib/errors.ts'
import { endingLines } from '../dns.ts'
import { resetScript } from '../scripts/members.ts'
import type { Machine, Settings } from '../settings.ts'
import { lastRecord, type Surveyed } from '../survey.ts'
import { loginUserData } from '../user-data.ts'
import { homeLine, listApps, offsiteLine, whyHome } from './homes.ts'
import type { Found } from './look.ts'
import { NOT_OURS, needDescent, survey } from './machines.ts'
import { pull } from './mirror.ts'
import { confirm, type PollResult, refuse, type Session, shown, until } from './session.ts'
import { Unreachable } from './shell.ts'
import { ifUnreachable } from './ssh.ts'

interface EndOptions {
  isDryRun: boolean
  isSure: boolean
  losesData: boolean
}

/** The apps stop, and a server's firmware may take minutes. */
const RESET_MS_MAX = 20 * 60_000
const REINSTALL = 'reinstall it at the provider with any Linux'

/** `endCluster` resets the last machine, and empties the folder's list. @throws UserError */
export async function endCluster(
  session: Session,
  last: Surveyed,
  settings: Settings,
  options: EndOptions,
): Promise<void> {
  const { folder, releases, print } = session
  const { machine, seen, trouble } = last
  const { name } = machine
  refuse(await whyNoEnd(session, last, options))
  const network = Object.keys(folder.networkOf(name))
  print(`${name} is the last machine, so THE CLUSTER ENDS.`)
  if (seen !== undefined) {
    print("It is reset: ALL ITS DATA IS DELETED, with every app, secret and backup on it, and etcd's keys.")
    const apps = await listing(session, machine, options)
    for (const line of [...homeLine(apps, machine), offsiteLine(apps), ...endingLines(apps)]) print(line)
  } else if (trouble === NOT_OURS) print('It has left the cluster already, so only the folder changes.')
  else
    print(
      'It does not answer, so only the folder changes. Its disk keeps all data: erase it at the provider.',
    )
  if (network.length > 0) print(`The folder loses machines/${name}/, with ${network.join(', ')}.`)
  if (options.isDryRun) return
  if (!options.isSure) await confirm(session, `remove ${name}`, 'add --yes')
  if (seen !== undefined) {
    // A new cluster needs the release that the machine runs, for its extensions, and the builder may have the only copy.
    await pull(session, machine)
    await reset(session, machine, options)
  }
  // The history goes first. A folder that has one and no machine would never found etcd again.
  await folder.setHistory([])
  await folder.setUnfinished(undefined)
  await folder.forget(name, settings)
  const isSpare =
    seen === undefined ? trouble === NOT_OURS : (await releases.offered()).includes(seen.version)
  const again = isSpare
    ? `\`orlop cluster create ${spareOf(machine)}\` starts it over`
    : `To start it over, ${REINSTALL}, and type \`orlop cluster create DESTINATION\``
  print(`${name} is removed, and the cluster has ended. ${again}. Commit ${folder.shown('')} to git.`)
}

async function whyNoEnd(
  session: Session,
  { machine, seen, trouble }: Surveyed,
  options: EndOptions,
): Promise<string[]> {
  const { name } = machine
  if (seen?.isHolding) return [`another command is at work on ${name}; try again later`]
  if (options.losesData || trouble === NOT_OURS) return []
  if (seen === undefined)
    return [
      `${name} is the last machine, and is unreachable: ${trouble}; to give the cluster up, add --lose-data`,
    ]
  return whyHome(await listing(session, machine, options), machine, undefined)
}

/** A first attempt that is started over may never have come as far as to run apps. */
function listing(session: Session, machine: Machine, options: EndOptions): ReturnType<typeof listApps> {
  return listApps(session, machine, options).catch((error: unknown) => {
    if (!(error instanceof UserError) || error instanceof Unreachable) throw error
    return {}
  })
}

/** `reset` returns when the machine is back without its data. No lock can be held through its restart. */
async function reset(session: Session, machine: Machine, options: EndOptions): Promise<void> {
  const { folder, reach } = session
  const { name } = machine
  const probe = async () => ((await survey(session, [machine])) as [Surveyed])[0]
  // The question and the copy may have taken long. What has changed meanwhile was not in the plan.
  const now = await probe()
  needDescent(session, [now])
  if (now.seen === undefined) refuse([`${name} answers no more; type the command again to see that plan`])
  refuse(await whyNoEnd(session, now, options))
  const shell = await reach.machine(machine)
  await shown(session, `${name}: resetting`, async () => {
    await shell.run(resetScript(loginUserData(name, folder.logins))).catch(ifUnreachable(''))
    await shell.hangUp()
    const isReset = async (): Promise<PollResult<undefined>> => {
      const { trouble } = await probe()
      return trouble === NOT_OURS ? { value: undefined } : { why: trouble ?? 'it still has its data' }
    }
    const late = (why: string) =>
      new UserError(`${name} is not back from its reset: ${why}`, 'type the command again')
    await until(session, RESET_MS_MAX, isReset, late)
  })
}

/** `spareOf` returns the destination of a machine that was reset. The user of its old system is gone. */
function spareOf({ ssh }: Machine): string {
  return ssh.replace(/^(ssh:\/\/)?(?:.*@)?/, '$1core@')
}

/** `whyNoStart` says what this computer lacks to start a cluster whose folder has keys already. */
export async function whyNoStart(
  { folder, releases }: Session,
  servers: readonly Found[],
  cluster: readonly Surveyed[],
): Promise<string[]> {
  if (folder.history.length > 0 || lastRecord(cluster) !== undefined) return []
  // The builder would ask for the keys only when the servers are installed.
  const lack =
    folder.settings.builder === 'cluster'
      ? describeFailure(await releases.whyNoKeys('release', 'channel'))
      : undefined
  const trusted = await folder.trusted()
  const reasons = lack === undefined ? [] : [lack]
  for (const { name, ssh, facts } of servers) {
    const { orlop } = facts
    if (!orlop?.isOnDisk || orlop.identity !== undefined || !trusted.includes(orlop.trust)) continue
    if (!(await releases.offered()).includes(orlop.version))
      reasons.push(
        `${name} (${ssh}): it runs release ${orlop.version}, which this computer lacks; type this on the one that removed it, or ${REINSTALL}`,
      )
  }
  return reasons
}
