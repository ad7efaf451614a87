// A new root key, which the old one has not signed: docs/protocols/cluster.md, "A new root key".

import { describeFailure, UserError } from '#lib/errors.ts'
import { Keyring } from '../../release/host/keyring.ts'
import { FORGET_REPORT, STOP } from '../scripts/builder.ts'
import { CHECK_AGAIN, trustScript } from '../scripts/updates.ts'
import { builderOf } from '../settings.ts'
import { answering, type Surveyed, speakerOf } from '../survey.ts'
import { whyOldChain } from './machines.ts'
import { pull, push } from './mirror.ts'
import { type Session, shown, sideBySide } from './session.ts'

/** `lackingRootKey` returns the machines that answer, and have not stored the root key of this chain. */
export function lackingRootKey(cluster: readonly Surveyed[], chain: number): ReturnType<typeof answering> {
  return answering(cluster).filter(({ seen }) => (seen.trust?.storedChain ?? 1) < chain)
}

/** `rekeyLines` is the plan of `rekey`. */
export function rekeyLines({ folder, releases }: Session, cluster: readonly Surveyed[]): string[] {
  const names = (some: readonly Surveyed[]) => some.map(({ machine }) => machine.name).join(', ')
  const [here, away] = [cluster.filter(({ seen }) => seen), cluster.filter(({ seen }) => !seen)]
  const lines = [
    `This computer makes a new root key and new signing keys, in ${releases.keys}. Old keys there are kept.`,
    here.length > 0 &&
      `The new root key goes to ${names(here)}. WHAT THE OLD KEYS SIGN IS THEN REFUSED, also on other computers that have them.`,
    whyOldChain(folder, cluster) &&
      'That also goes for a root key that a colleague has made, and this folder lacks.',
    away.length > 0 &&
      `The old keys stay valid on ${names(away)}, until \`orlop cluster apply\` gets an answer there.`,
  ]
  return lines.filter(line => typeof line === 'string')
}

/** `makeKeys` makes the new keys on this computer. Machines get the root key from `reconcileRootKey`. */
export async function makeKeys(session: Session, cluster: readonly Surveyed[]): Promise<void> {
  const { folder, releases, reach, progress } = session
  await releases.rekey(
    answering(cluster).flatMap(({ seen }) => [seen.trust?.version ?? 0, seen.order?.root ?? 0]),
  )
  folder.chain = await folder.rootVersion()
  await folder.setExposedBy(undefined)
  progress.note(`The new keys are in ${releases.keys}. Back that folder up.`)
  // The update server's releases count, and are signed when they have been fetched. Its successor would get these.
  if (!answering(cluster).some(({ machine }) => machine.name === folder.settings.updateServer))
    await releases.resign()
  const etcdHost = speakerOf(cluster)
  if (builderOf(folder.settings) === undefined && etcdHost !== undefined)
    await (await reach.machine(etcdHost.machine)).run(FORGET_REPORT)
}

/**
 * `reconcileRootKey` gives the folder's root key to the machines that lack it. Only the update server's releases need private
 * keys, to be signed again. That machine gets the root key last, so it shows whether this has been done.
 */
export async function reconcileRootKey(session: Session, cluster: readonly Surveyed[]): Promise<void> {
  const { folder, releases, reach } = session
  const lacking = lackingRootKey(cluster, folder.chain)
  if (lacking.length === 0) return
  const server = lacking.find(({ machine }) => machine.name === folder.settings.updateServer)
  if (server !== undefined) {
    if (server.seen.order !== undefined) await (await reach.machine(server.machine)).run(STOP)
    await pull(session, server.machine)
    await releases.resign()
    await push(session, server.machine)
  }
  const trust = trustScript(Buffer.from((await Keyring.read(folder.keys))!.newest.bytes).toString())
  const store = async ({ machine, seen }: (typeof lacking)[number]) => {
    const shell = await reach.machine(machine)
    await shown(session, `${machine.name}: storing the root key`, () => shell.run(trust))
    // A check that has failed for want of it would count as a problem for another hour.
    if (seen.secret !== undefined) await shell.run(CHECK_AGAIN)
  }
  await sideBySide(
    lacking.filter(one => one !== server),
    store,
    'type the command again',
  )
  if (server !== undefined) await store(server)
}

/** `exposedLine` says what a builder leaves that was removed without the root key. */
export function exposedLine(builder: string): string {
  const ways = '`orlop cluster apply` on a computer that has the root key, or `orlop cluster rekey`'
  return `the signing keys on the disk of ${builder} are still valid, and no fix arrives, until you run ${ways}`
}

/** `unfinishedLine` says what a command leaves that was cut off while it replaced the secrets. */
export function unfinishedLine(command: string): string {
  return `\`orlop cluster ${command}\` was cut off, so old secrets may still be valid; type it again`
}

/** `keyTroubles` returns what `status` says of keys. A colleague needs no root key, so its lack is only a note. */
export async function keyTroubles(
  { folder, releases }: Session,
  cluster: readonly Surveyed[],
): Promise<{ problems: string[]; notes: string[] }> {
  const lack = await releases.whyNoKeys('root').catch((error: unknown) => {
    if (describeFailure(error) === undefined) throw error
    return new UserError(`the keys cannot be read: ${describeFailure(error)}`)
  })
  return {
    problems: [
      ...lackingRootKey(cluster, folder.chain).map(
        ({ machine }) => `${machine.name} lacks the new root key; run \`orlop cluster apply\``,
      ),
      ...(folder.exposedBy === undefined ? [] : [exposedLine(folder.exposedBy)]),
      ...(folder.unfinished === undefined ? [] : [unfinishedLine(folder.unfinished)]),
    ],
    notes: [whyOldChain(folder, cluster) ?? [], describeFailure(lack) ?? []].flat(),
  }
}
