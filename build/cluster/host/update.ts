import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import type { Group } from '../../../update-engine/server/api.ts'
import type { Login } from '../logins.ts'
import { jsonOf, linesOf, script, sh } from '../script.ts'
import { RESTART_WITH_LOCK, requestScript, TAKE_UPDATE } from '../scripts/updates.ts'
import { installed, type Machine } from '../settings.ts'
import { answering, type Surveyed } from '../survey.ts'
import { commonVersion, spentVersions } from '../versions.ts'
import { type Builder, whyNotHere } from './builders.ts'
import { builderFor } from './grow.ts'
import { firstSurvey, needAnswer, needDescent, survey, withLock } from './machines.ts'
import { pull, push } from './mirror.ts'
import { CHANNEL } from './releases.ts'
import { updateServerOf } from './serve.ts'
import { type Look, type Session, shown, until } from './session.ts'
import { ifUnreachable } from './ssh.ts'
import { prepareUpdateServer } from './start.ts'

export interface UpdateOptions {
  /** Ignores window and stages, and waits for every machine. */
  isNow: boolean
  /** Returns to the release before. */
  goesBack: boolean
  isQuick: boolean
}

const DOWNLOAD_MS_MAX = 3_600_000
/** A drain takes 15 minutes at most, a version that fails 30, and the apps get 20. */
const RESTART_MS_MAX = 65 * 60_000
const ROOM = script(
  'looking for room',
  sh`sed -n 's/^MemTotal: *//p' /proc/meminfo\ndf -Pk /home | awk 'END { print $4 }'`,
)

/** `update` builds a release with this computer's Orlop, and has the cluster's update server roll it out. */
export async function update(session: Session, options: UpdateOptions): Promise<void> {
  const { releases, folder, print } = session
  const cluster = await firstSurvey(session)
  needAnswer(cluster)
  needDescent(session, cluster)
  const server = needServer(session, cluster)
  await releases.unlock()
  const version = await withLock(session, cluster, async () => {
    await pull(session, server)
    const made = options.goesBack
      ? undefined
      : await releases.make(await builderIn(session, cluster), options.isQuick)
    // A machine that is away may run any of them.
    const running = answering(cluster).map(({ seen }) => seen.version)
    const spent = running.length < cluster.length ? [] : spentVersions(await releases.versions(), running)
    await releases.offer(spent)
    await push(session, server, spent)
    await prepareUpdateServer(session, cluster)
    return await rollOut(session, server, made, running)
  })
  const behind = cluster.filter(({ seen }) => seen?.version !== version)
  if (behind.length === 0) return print(`All machines run ${version}, which is up to date.`)
  if (!options.isNow) {
    const { window } = folder.settings
    const when = window === 'any' ? '' : ` from ${window.replace('-', ' to ')} UTC`
    return print(
      `Machines take ${version} by themselves, and restart one at a time${when}. \`orlop cluster status\` follows that.`,
    )
  }
  // The others fetch from the update server, so it restarts last.
  behind.sort((a, b) => Number(a.machine === server) - Number(b.machine === server))
  for (const { machine, trouble } of behind)
    if (trouble === undefined) await updateNow(session, machine, version)
    else session.progress.note(`${machine.name} is unreachable, and takes ${version} when it is back.`)
  print(`The machines run ${version}.`)
}

function needServer(session: Session, cluster: readonly Surveyed[]): Machine {
  const server = cluster.find(({ machine }) => machine === updateServerOf(session))
  if (server?.seen !== undefined) return server.machine
  const name = session.folder.settings.updateServer
  throw new UserError(`${name} serves the releases, and is unreachable`, 'start it, or remove it')
}

async function builderIn(session: Session, cluster: readonly Surveyed[]): Promise<Builder> {
  const candidates = (whyNotHere() === undefined ? [] : answering(cluster)).map(async ({ machine }) => {
    const shell = await session.reach.machine(machine)
    const [memoryBytes = 0, freeBytes = 0] = linesOf(await shell.run(ROOM)).map(
      line => Number.parseInt(line, 10) * 1024,
    )
    return { name: machine.name, shell, facts: { memoryBytes, freeBytes } }
  })
  return builderFor(session, await Promise.all(candidates))
}

/** `rollOut` sets a version in the update server, or the one before if none is given. It returns that version. */
async function rollOut(
  session: Session,
  server: Machine,
  version: string | undefined,
  running: readonly string[],
): Promise<string> {
  const shell = await session.reach.machine(server)
  const ask = async (method: string, path: string, body?: object) => {
    const text = await shell.run(
      requestScript('asking the update server', server, method, `groups/${CHANNEL}${path}`, body),
    )
    const answer = jsonOf<Group & { error: string }>(text)
    if (answer === undefined || answer.error !== undefined)
      throw new UserError(`the update server refuses: ${printable(answer?.error ?? text)}`)
    return answer
  }
  const { rollout } = await ask('GET', '')
  const why = `orlop cluster update, by ${session.by}`
  if (version !== undefined) {
    const isSet = rollout === undefined ? running.every(one => one === version) : rollout.version === version
    if (!isSet) await ask('POST', '/rollout', { action: 'target', version, why })
    return version
  }
  if (rollout?.isBack) return rollout.version
  const versions = await session.releases.versions()
  const before =
    rollout?.before ?? versions[versions.indexOf(rollout?.version ?? commonVersion(running)!) - 1]
  if (before === undefined) throw new UserError('there is no release before this one')
  await ask('POST', '/rollout', { action: 'back', version: before, why })
  return before
}

async function updateNow(session: Session, machine: Machine, version: string): Promise<void> {
  const { name } = machine
  const shell = await session.reach.machine(machine)
  const [{ seen: before }] = (await survey(session, [machine])) as [Surveyed]
  // Within the window the machine restarts by itself, which may cut any of these scripts off.
  const take = () =>
    shell.run(TAKE_UPDATE, { timeoutMs: DOWNLOAD_MS_MAX }).catch(ifUnreachable(`NEW_VERSION=${version}\n`))
  if (before?.version === version) return
  if (!(await shown(session, `${name}: installing ${version}`, take)).includes(`NEW_VERSION=${version}\n`))
    throw new UserError(
      `${name} has not taken ${version}`,
      `see \`orlop cluster ssh ${name} update_engine_client -status\``,
    )
  const look = async (): Promise<Look<string>> => {
    const [{ seen, trouble }] = (await survey(session, [machine])) as [Surveyed]
    if (seen === undefined) return { why: trouble }
    if (seen.bootId !== before?.bootId)
      return seen.etcd.hasMajority && !seen.lockHolders.includes(machine.machineId!)
        ? { value: seen.version }
        : { why: 'it keeps the reboot lock' }
    const why = await shell.run(RESTART_WITH_LOCK, { timeoutMs: RESTART_MS_MAX }).catch(ifUnreachable(''))
    await shell.hangUp()
    return { why: printable(why).trim() }
  }
  const late = (why: string) =>
    new UserError(`${name} is not healthy with ${version}: ${why}`, 'see `orlop cluster status`')
  const runs = await shown(session, `${name}: draining and restarting`, () =>
    until(session, RESTART_MS_MAX, look, late),
  )
  if (runs !== version)
    throw new UserError(
      `${name} has rolled back to ${runs}, and no other machine was updated`,
      'see `orlop cluster status`',
    )
}

/** `makeDisc` writes the cluster's release as a disc on which these keys may log in. It returns the file's path. */
export async function makeDisc(
  session: Session,
  wish: { logins: readonly Login[]; out: string; isQuick: boolean; variant: string | undefined },
): Promise<string> {
  const { logins, out, isQuick } = wish
  const { folder, releases } = session
  if (whyNotHere() !== undefined)
    throw new UserError(`a disc is built on Linux x86-64 only, and ${whyNotHere()}`)
  const builder = builderFor(session, [])
  let version: string
  if (installed(folder.settings).length === 0) {
    const variant = wish.variant ?? (folder.isNew ? 'metal' : folder.settings.variant)
    await folder.setSettings({ ...folder.settings, variant })
    if (folder.logins.length === 0) await folder.setLogins(logins)
    version = await releases.make(builder, isQuick)
    await releases.offer()
  } else {
    const cluster = await firstSurvey(session)
    needAnswer(cluster)
    version = commonVersion(answering(cluster).map(({ seen }) => seen.version))!
    await pull(session, needServer(session, cluster), version)
  }
  const path = join(out, `orlop-${folder.settings.id}-${version}.iso`)
  await releases.makeDisc(builder, { version, isQuick, discKeys: logins.map(({ key }) => key) }, path)
  return path
}
