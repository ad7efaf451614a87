// From installed machines to a cluster that runs. Each step checks first whether it is needed.

import { randomBytes } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { policyLines } from '../changes.ts'
import { etcdSettings, peersOf } from '../etcd.ts'
import { policyOf } from '../firewall.ts'
import { lackScript, SECRET, settingsScript } from '../scripts/members.ts'
import { CHECK_AGAIN, prepareScript } from '../scripts/updates.ts'
import type { Machine } from '../settings.ts'
import { answering, isUnfounded, nodesOf, type Seen, type Surveyed, speakerOf } from '../survey.ts'
import { updateUrl } from '../user-data.ts'
import { soakOf } from '../window.ts'
import { configure, pendingOf } from './configure.ts'
import { NO_MAJORITY, survey } from './machines.ts'
import { settleMembers } from './members.ts'
import { listServed } from './mirror.ts'
import { reconcileRootKey } from './rekey.ts'
import { stock, updateServerOf } from './serve.ts'
import { type PollResult, type Session, shown, sideBySide, until, watchProgress } from './session.ts'

const ETCD_MS_MAX = 300_000
const READY_MS_MAX = 900_000

/** `found` starts etcd on the first machine, unless the cluster has been started. It returns a survey with a majority. */
export async function found(session: Session): Promise<Surveyed[]> {
  const { folder, reach } = session
  let cluster = await survey(session)
  const server = updateServerOf(session)
  if (server !== undefined && answering(cluster).some(({ machine }) => machine.name === server.name))
    await stock(session, cluster, server)
  // A new machine may come from an image that is older than the root key. Running ones are left to `apply`.
  await reconcileRootKey(
    session,
    cluster.filter(({ seen }) => seen?.secret === undefined || folder.history.length === 0),
  )
  if (isUnfounded(cluster, folder.history)) {
    const first = server ?? cluster[0]!.machine
    const settings = etcdSettings('founder', first, [first], folder.settings.id)
    await (await reach.machine(first)).run(settingsScript({ settings, restarts: false, empties: false }))
    cluster = await survey(session)
  }
  const founder = cluster.filter(
    ({ seen }) => seen?.etcd.settings.includes('_STATE=new') && (!seen.secret || seen.isUnfinished),
  )
  for (const pending of pendingOf(folder, founder, randomBytes(32).toString('hex')))
    await configure(session, pending)
  const poll = async (): Promise<PollResult<Surveyed[]>> => {
    cluster = await survey(session)
    return speakerOf(cluster) === undefined ? { why: NO_MAJORITY } : { value: cluster }
  }
  if (speakerOf(cluster) !== undefined) return cluster
  return await shown(session, 'Waiting for etcd', () =>
    until(session, ETCD_MS_MAX, poll, why => new UserError(why)),
  )
}

/**
 * `join` brings new machines into a cluster whose etcd has a majority. Each starts as a proxy, and some become members.
 *
 * @param newcomers those to configure and to wait for; the other machines stay as they are
 */
export async function join(
  session: Session,
  cluster: readonly Surveyed[],
  newcomers: readonly Machine[],
): Promise<Surveyed[]> {
  const { folder, reach } = session
  const etcdHost = speakerOf(cluster)!
  // A `create` that is typed again may have other flags for the firewall.
  const hasOldPolicy = (seen: Seen) =>
    folder.history.length === 0 && policyLines(seen.policy, policyOf(folder.settings)).length > 0
  const isNew = ({ machine, seen }: Surveyed) =>
    newcomers.some(({ name }) => name === machine.name) &&
    (seen?.secret === undefined || seen.isUnfinished || hasOldPolicy(seen))
  if (cluster.some(isNew)) {
    const secret = (await (await reach.machine(etcdHost.machine)).run(SECRET)).trim()
    const peers = peersOf(etcdHost.seen.members, nodesOf(cluster))
    await sideBySide(
      pendingOf(folder, cluster.filter(isNew), secret),
      async pending => {
        const settings = etcdSettings('proxy', pending.machine, peers, folder.settings.id)
        const shell = await reach.machine(pending.machine)
        if (pending.seen.etcd.settings === '')
          await shell.run(settingsScript({ settings, restarts: false, empties: false }))
        await configure(session, pending)
      },
      'type the command again',
    )
  }
  await prepareUpdateServer(session, cluster)
  // A machine becomes a member only when it is known to reach the others.
  await sideBySide(
    await withExtensions(session, cluster, newcomers),
    ([machine, extensions]) => untilReady(session, machine, extensions),
    'type the command again',
  )
  return await shown(session, "Checking etcd's members", () => settleMembers(session))
}

/**
 * `prepareUpdateServer` gives the update server, if it answers, its token and the rules that fit the reboot window.
 *
 * @param cluster as it was before the command changed it
 */
export async function prepareUpdateServer(session: Session, cluster: readonly Surveyed[]): Promise<void> {
  const server = answering(cluster).find(
    ({ machine }) => machine.name === session.folder.settings.updateServer,
  )?.machine
  if (server === undefined) return
  const shell = await session.reach.machine(server)
  const { window, machines } = session.folder.settings
  const prepare = prepareScript(server, soakOf(window, machines.length))
  const said = await shown(session, `${server.name}: checking the update server`, () => shell.run(prepare))
  if (said.trim() !== '')
    session.progress.note(`${server.name}: ${printable(said.trim())}; \`orlop cluster update\` tries again.`)
  // A check that has failed at the former server would count as a problem until the next one, an hour later.
  const moved = answering(cluster).filter(
    ({ seen }) => seen.secret && !seen.userData.includes(updateUrl(server)),
  )
  await sideBySide(
    moved,
    async ({ machine }) => (await session.reach.machine(machine)).run(CHECK_AGAIN),
    'see `orlop cluster status`',
  )
}

/** `withExtensions` pairs each machine with the folder's extensions that the update server has for its release. */
async function withExtensions(
  session: Session,
  cluster: readonly Surveyed[],
  machines: readonly Machine[],
): Promise<[Machine, string[]][]> {
  const { extensions, updateServer } = session.folder.settings
  const find = (name: string | undefined) => answering(cluster).find(({ machine }) => machine.name === name)
  const server = machines.length > 0 ? find(updateServer) : undefined
  const filesOf = server && (await listServed(session, server.machine))
  return machines.map(machine => {
    const version = find(machine.name)?.seen.version
    const files = version === undefined ? undefined : filesOf?.(version)
    // An extension may be new in the folder, and the release of a machine that was reset long ago may be deleted.
    const later = extensions.filter(name => files?.includes(`extension-${name}.img`) === false)
    if (later.length > 0)
      session.print(
        `${machine.name} gets ${later.join(', ')} with its next update; see \`orlop cluster update\`.`,
      )
    return [machine, extensions.filter(name => !later.includes(name))]
  })
}

async function untilReady(session: Session, machine: Machine, extensions: readonly string[]): Promise<void> {
  const shell = await session.reach.machine(machine)
  const isNew = watchProgress()
  const poll = async (): Promise<PollResult<undefined>> => {
    const why = printable(await shell.run(lackScript(extensions))).trim()
    return why === '' ? { value: undefined } : { why, isWorking: isNew(why) }
  }
  const late = (unit: string) =>
    new UserError(
      `${machine.name}: ${unit} is not ready`,
      `see \`orlop cluster ssh ${machine.name} journalctl -u ${unit}\``,
    )
  await shown(session, `${machine.name}: starting mesh, etcd, fleet and extensions`, () =>
    until(session, READY_MS_MAX, poll, late),
  )
}
