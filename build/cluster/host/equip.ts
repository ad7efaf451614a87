// Sets the builder up on the machine that the folder names, and takes it from any other.

import { createHash, randomBytes } from 'node:crypto'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pack as packTar } from 'tar-stream'
import { UserError } from '#lib/errors.ts'
import { describeOrlop } from '../../version.ts'
import { canBuild, firstReport, isOlderOrlop, type Order, patienceOf, whyNoBuilder } from '../order.ts'
import {
  DISMISS,
  equipScript,
  FORGET_REPORT,
  INCOMING,
  KEYS_PLACE,
  RELEASES_PLACE,
  reportScript,
  START,
  STOP,
} from '../scripts/builder.ts'
import { builderOf, decodeSettings, type Machine, SETTINGS_FILE, type Settings } from '../settings.ts'
import { answering, ETCD, lastRecord, type Seen, type Surveyed, speakerOf } from '../survey.ts'
import { updateUrl } from '../user-data.ts'
import { shortWindowLine } from '../window.ts'
import { pull, push } from './mirror.ts'
import { orlopHere, recordOrlop, whyTooOld } from './orlop.ts'
import { type Archives, packFolder } from './pack.ts'
import { updateServerOf } from './serve.ts'
import { refuse, type Session, shown } from './session.ts'
import { send } from './transfer.ts'

export interface EquipWish {
  /** Absent, the builder compresses as it has. */
  isQuick?: boolean
  /** A person asks for a run: the builder gets this computer's Orlop, unless its own is newer. */
  run?: { skipsRehearsal: boolean; retriesAll?: boolean }
  /** This computer has just made the cluster's first release, which the builder need not make again. */
  isFirst?: boolean
}

const SETUP_MS_MAX = 1_800_000

/** `losesKeys` tells whether a machine that has had the signing keys is no longer to have them. */
export function losesKeys(cluster: readonly Surveyed[], settings: Settings): boolean {
  const applied = lastRecord(cluster)?.files[SETTINGS_FILE]
  const former = applied && builderOf(decodeSettings(applied, 'the applied cluster.yml'))
  return Boolean(former) && former !== builderOf(settings)
}

/**
 * `builderLines` says what `settleBuilder` would do.
 *
 * @param rekeys the command makes a new root key first
 * @throws UserError if it could not
 */
export async function builderLines(
  session: Session,
  cluster: readonly Surveyed[],
  rekeys = false,
): Promise<string[]> {
  const { settings, chain } = session.folder
  const lines: string[] = []
  for (const { machine, seen } of answering(cluster)) {
    const { name } = machine
    if (name !== builderOf(settings)) {
      if (seen.order !== undefined) lines.push(`${name} builds no more.`)
    } else if (seen.order === undefined) {
      if (!canBuild(seen.room))
        throw new UserError(whyNoBuilder(name), 'name another update-server, or "builder: here"')
      refuse(whyTooOld(session, cluster))
      lines.push(`${name} builds the updates every night, and gets the keys that sign them.`)
    } else if (rekeys || seen.order.root < chain) {
      lines.push(`${name} gets the new signing keys, and makes its next release with them.`)
      lines.push(await orlopLine(session, cluster))
    } else {
      await using work = await mkdtempDisposable(join(tmpdir(), 'orlop-builder-'))
      const { differs } = await compare(session, machine, seen.order, work.path)
      if (differs) lines.push(`${name} builds from the folder as it is now.`)
      if (ignoresHold(seen.order, settings))
        lines.push(`${name} gets this computer's Orlop, because its own does not know "hold".`)
    }
  }
  return lines
}

/** `orlopLine` says with which Orlop `update` builds. @throws UserError if only an older one could */
export async function orlopLine(session: Session, cluster: readonly Surveyed[]): Promise<string> {
  const name = builderOf(session.folder.settings)
  const old = answering(cluster).find(({ machine }) => machine.name === name)?.seen.order?.orlop
  const own = await orlopHere(session)
  if (old !== undefined && isOlderOrlop(own, old))
    return `${name} keeps its Orlop ${describeOrlop(old)}, because this computer has the older ${describeOrlop(own)}.`
  refuse(whyTooOld(session, cluster))
  return `${name ?? 'This computer'} builds with Orlop ${describeOrlop(own)}.`
}

/** `settleBuilder` reconciles the builder with the folder. It needs the private keys only for one that lacks them. */
export async function settleBuilder(
  session: Session,
  cluster: readonly Surveyed[],
  options: EquipWish = {},
): Promise<void> {
  const wanted = builderOf(session.folder.settings)
  let isSetUp = false
  for (const { machine, seen } of answering(cluster)) {
    const shell = await session.reach.machine(machine)
    if (machine.name === wanted) isSetUp = await setUpBuilder(session, cluster, { machine, seen }, options)
    else if (seen.order !== undefined)
      await shown(session, `${machine.name}: removing the builder`, () => shell.run(DISMISS))
  }
  // A new cluster has no record yet.
  if (isSetUp && !options.isFirst) await recordOrlop(session, cluster)
}

/** `whyNoNewBuilder` is `whyTooOld` if these settings need a new builder, since that gets this computer's Orlop. */
export function whyNoNewBuilder(
  session: Session,
  cluster: readonly Surveyed[],
  settings: Settings,
): string[] {
  return answering(cluster).some(({ machine, seen }) => machine.name === builderOf(settings) && !seen.order)
    ? whyTooOld(session, cluster)
    : []
}

/**
 * `replaceKeys` revokes the keys that a builder has had. A new builder signs with their successors. Without one this
 * computer does, and the cluster stops waiting for nightly runs.
 */
export async function replaceKeys(
  session: Session,
  cluster: readonly Surveyed[],
  settings: Settings,
): Promise<void> {
  const { folder, releases, reach } = session
  refuse(whyNoNewBuilder(session, cluster, settings))
  const server = updateServerOf(session)
  // After a builder was removed without the root key, the update server is no builder yet, and must tell the machines.
  const holders = answering(cluster).filter(
    ({ machine, seen }) => seen.order !== undefined || (machine === server && folder.exposedBy !== undefined),
  )
  for (const { machine } of holders) {
    await (await reach.machine(machine)).run(STOP)
    await pull(session, machine)
  }
  await releases.rotate()
  session.progress.note(`The signing keys are replaced. Back ${releases.keys} up again.`)
  if (holders.some(({ machine }) => machine === server)) await push(session, server!)
  await folder.setExposedBy(undefined)
  const etcdHost = speakerOf(cluster)
  if (builderOf(settings) === undefined && etcdHost !== undefined)
    await (await reach.machine(etcdHost.machine)).run(FORGET_REPORT)
}

/** `setUpBuilder` returns whether the builder has changed. */
async function setUpBuilder(
  session: Session,
  cluster: readonly Surveyed[],
  { machine, seen: { order: old } }: { machine: Machine; seen: Seen },
  options: EquipWish,
): Promise<boolean> {
  const { progress, releases } = session
  await using work = await mkdtempDisposable(join(tmpdir(), 'orlop-builder-'))
  const { fields, differs, archives } = await compare(session, machine, old, work.path)
  if (!differs && options.run === undefined) return false
  const keys = old?.root === fields.root ? undefined : await releases.plainKeys()
  const { orlop, program } = await chooseOrlop(session, cluster, old, options, work.path)
  const order: Order = {
    ...fields,
    isQuick: options.isQuick ?? old?.isQuick ?? false,
    orlop,
    stamp: randomBytes(8).toString('hex'),
    ...(options.run?.skipsRehearsal && { skipsRehearsal: true }),
    retry: options.run === undefined ? 'none' : options.run.retriesAll ? 'all' : 'tested',
  }
  const shell = await session.reach.machine(machine)
  const transfers = Object.entries({ ...program, ...archives }).map(([name, { path }]) => ({
    there: `${INCOMING}/${name}`,
    here: [path],
  }))
  await send(shell, transfers, `${machine.name}: sending the builder`, progress)
  await shown(session, `${machine.name}: setting up the builder`, async () => {
    await shell.run(reportScript(firstReport(order, Date.now(), options.isFirst)))
    const brings = { program: program !== undefined, keys: keys !== undefined }
    await shell.run(equipScript(order, brings), {
      ...(keys && { input: archiveOf(keys) }),
      timeoutMs: SETUP_MS_MAX,
    })
    // A builder that replaces another has fixes to catch up with.
    if (old === undefined && !options.isFirst && options.run === undefined) await shell.run(START)
  })
  return true
}

async function compare(
  { folder, releases }: Session,
  machine: Machine,
  old: Order | undefined,
  work: string,
) {
  const { id, architecture, variant, extensions, window, hold, machines } = folder.settings
  const archives = await packFolder(work, folder.path)
  const root = await folder.rootVersion()
  if (root === 0 && (old?.root ?? 0) > 0)
    throw new UserError(
      `${folder.shown('keys/root')} is missing`,
      `restore it from git, or copy ${join(releases.keys, 'root')} there, or run \`orlop cluster rekey\``,
    )
  if (root < (old?.root ?? 0))
    throw new UserError(
      `a colleague has replaced the keys, and ${folder.shown('keys/root')} lacks that`,
      'pull it, or if it is lost, run `orlop cluster rekey`',
    )
  const fields = {
    format: 1 as const,
    ...{ name: machine.name, id, architecture, variant, extensions, patienceMs: patienceOf(window) },
    ...{ server: updateUrl(machine), etcd: ETCD, keys: KEYS_PLACE, releases: RELEASES_PLACE },
    shortWindow: shortWindowLine(window, machines.length),
    hold: hold?.length ? hold : undefined,
    root,
    files: archives['cluster.tar']!.hash,
  }
  const differs = JSON.stringify({ ...old, ...fields }) !== JSON.stringify(old)
  return { fields, differs, archives }
}

async function chooseOrlop(
  session: Session,
  cluster: readonly Surveyed[],
  old: Order | undefined,
  { run }: EquipWish,
  work: string,
): Promise<{ orlop: Order['orlop']; program?: Archives }> {
  // An Orlop from before `rekey` would refuse a root document that the former one has not signed.
  const { chain, settings } = session.folder
  if (old !== undefined && run === undefined && old.root >= chain && !ignoresHold(old, settings))
    return { orlop: old.orlop }
  const own = await orlopHere(session)
  if (old !== undefined && isOlderOrlop(own, old.orlop)) {
    session.progress.note("The builder keeps its Orlop, which is newer than this computer's.")
    return { orlop: old.orlop }
  }
  refuse(whyTooOld(session, cluster), 'the builder was not changed')
  const program = await session.pack(work)
  const hashes = Object.values(program).map(({ hash }) => hash)
  const orlop = {
    hash: createHash('sha256').update(hashes.join()).digest('hex'),
    ...own,
    knowsHold: true as const,
  }
  return orlop.hash === old?.orlop.hash ? { orlop } : { orlop, program }
}

function ignoresHold({ orlop }: Order, { hold = [] }: Settings): boolean {
  return hold.length > 0 && orlop.knowsHold !== true
}

function archiveOf(files: Readonly<Record<string, string>>): AsyncIterable<Uint8Array> {
  const archive = packTar()
  for (const [name, text] of Object.entries(files)) archive.entry({ name, mode: 0o640 }, text)
  archive.finalize()
  return archive as unknown as AsyncIterable<Uint8Array>
}
