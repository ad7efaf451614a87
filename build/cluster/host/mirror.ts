// Copies releases between this computer and the machine that serves them.

import { createHash } from 'node:crypto'
import { readdir, readFile, stat } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { unlessAbsent } from '#lib/host/files.ts'
import { channelPath, RELEASE_FILE, releaseFolder } from '../../../update-engine/release/places.ts'
import { sha256File } from '../../host/image.ts'
import { linesOf, script, sh } from '../script.ts'
import { RELEASES_FOLDER } from '../scripts/places.ts'
import type { Machine } from '../settings.ts'
import { CHANNEL, kitFolder } from './releases.ts'
import type { Session } from './session.ts'
import { fetch, send } from './transfer.ts'

/** Documents are replaced, and so compared by their hashes. All other files never change. */
type Listing = Map<string, { size: number; hash: string }>

/** No part of such a path is hidden, or leads upwards. */
const PATH = /^(?:\w[\w.-]*\/){1,4}\w[\w.+-]*$/
/** The service would take the folder over at its start, but it may run already. */
const MAKE_FOLDER = sh`install -d -o updates -g updates -m 700 /var/lib/update-server`
const LIST = script(
  'listing the releases',
  sh`cd ${RELEASES_FOLDER} 2> /dev/null || exit 0
find . -type f -printf '%P %s\\n' | while read -r path size; do
  case $path in *.json) echo "$path $size $(sha256sum < "$path")" ;; *) echo "$path $size" ;; esac
done`,
)

async function listThere({ reach }: Session, server: Machine): Promise<Listing> {
  const lines = linesOf(await (await reach.machine(server)).run(LIST)).map(line => line.split(' '))
  return new Map(
    lines.flatMap(([path = '', size, hash = '']) =>
      PATH.test(path) ? [[path, { size: Number(size), hash }]] : [],
    ),
  )
}

async function listHere(folder: string): Promise<Listing> {
  const listing: Listing = new Map()
  for (const entry of (await unlessAbsent(readdir(folder, { recursive: true, withFileTypes: true }))) ?? []) {
    const file = join(entry.parentPath, entry.name)
    const path = relative(folder, file)
    if (!entry.isFile() || !PATH.test(path)) continue
    const hash = path.endsWith('.json')
      ? createHash('sha256')
          .update(await readFile(file))
          .digest('hex')
      : ''
    listing.set(path, { size: (await stat(file)).size, hash })
  }
  return listing
}

/** `lacking` returns the files to copy. Each document comes after all that it names, and after the roots that it needs. */
function lacking(from: Listing, to: Listing): string[] {
  const rank = (path: string) => {
    if (!path.endsWith('.json')) return 0
    return path.startsWith('root/') ? 1 : path.startsWith('channel/') ? 3 : 2
  }
  return [...from]
    .filter(([path, { size, hash }]) => to.get(path)?.size !== size || to.get(path)?.hash !== hash)
    .map(([path]) => path)
    .sort((a, b) => rank(a) - rank(b) || a.localeCompare(b, 'en', { numeric: true }))
}

function versionOf(path: string): string | undefined {
  return /^(?:install|release\/[^/]+)\/([^/]+)\//.exec(path)?.[1]
}

/** `pull` fetches the releases of a machine that this computer lacks: one of them, or all with the channel. */
export async function pull(session: Session, server: Machine, only?: string): Promise<void> {
  const { releases, reach, progress } = session
  const there = await listThere(session, server)
  const documentOf = (listing: Listing, version: string) =>
    listing.get(`${releaseFolder(version, releases.arch)}/${RELEASE_FILE}`)?.hash
  const isWanted = (version: string | undefined) =>
    version === undefined
      ? only === undefined
      : documentOf(there, version) !== undefined && (only ?? version) === version
  // A colleague may have released under a number that this computer has used and never sent.
  const before = await listHere(releases.path)
  for (const version of new Set([...before.keys()].map(versionOf)))
    if (version && isWanted(version) && documentOf(before, version) !== documentOf(there, version))
      await releases.forget(version)
  const files = lacking(there, await listHere(releases.path))
    .filter(path => isWanted(versionOf(path)))
    .map(path => ({
      there: `${RELEASES_FOLDER}/${path}`,
      here: join(releases.path, path),
      size: there.get(path)!.size,
    }))
  if (files.length > 0)
    await fetch(await reach.machine(server), files, `${server.name}: fetching releases`, progress)
}

/** `push` sends this computer's releases to a machine, and deletes the spent ones there. */
export async function push(session: Session, server: Machine, spent: readonly string[] = []): Promise<void> {
  const { releases, reach, progress } = session
  const shell = await reach.machine(server)
  const paths = lacking(await listHere(releases.path), await listThere(session, server))
  const folders = spent.flatMap(version =>
    [releaseFolder(version, releases.arch), kitFolder(version)].map(one => `${RELEASES_FOLDER}/${one}`),
  )
  await shell.run(script('making room', MAKE_FOLDER))
  const transfers = paths.map(path => ({
    there: `${RELEASES_FOLDER}/${path}`,
    here: [join(releases.path, path)],
  }))
  if (transfers.length > 0) await send(shell, transfers, `${server.name}: sending releases`, progress)
  if (folders.length > 0) await shell.run(script('deleting old releases', sh`rm -rf ${folders}`))
}

/** `copyOwnRoot` has a machine take the largest file of the release that it runs from its own slot, to save the upload. */
export async function copyOwnRoot(
  { releases, reach }: Session,
  server: Machine,
  version: string,
): Promise<void> {
  const path = `${releaseFolder(version, releases.arch)}/root.img`
  const info = await unlessAbsent(stat(join(releases.path, path)))
  if (info === undefined) return
  const hash = await sha256File(join(releases.path, path))
  const copy = sh`${MAKE_FOLDER}
mkdir -p ${`${RELEASES_FOLDER}/${releaseFolder(version, releases.arch)}`}
cd ${`${RELEASES_FOLDER}/${releaseFolder(version, releases.arch)}`}
[ ! -e root.img ] || exit 0
trap 'rm -f .root.img.part' EXIT
head -c ${info.size} "/run/orlop/dev/root-$(sed -E 's/.*orlop.slot=(.).*/\\1/' /proc/cmdline)" > .root.img.part
[ "$(sha256sum < .root.img.part)" = ${`${hash}  -`} ] || exit 0
sync .root.img.part
mv .root.img.part root.img`
  await (await reach.machine(server)).run(script('copying its own system', copy), { timeoutMs: Infinity })
}

/** `hasChannel` tells whether a machine has releases to serve. */
export async function hasChannel(session: Session, server: Machine): Promise<boolean> {
  return (await listThere(session, server)).has(channelPath(CHANNEL, session.releases.arch))
}

/** `listServed` asks a machine once. The result returns the names of the files that it has of a release. */
export async function listServed(session: Session, server: Machine): Promise<(version: string) => string[]> {
  const paths = [...(await listThere(session, server)).keys()]
  return version => {
    const folder = `${releaseFolder(version, session.releases.arch)}/`
    return paths.flatMap(path => (path.startsWith(folder) ? path.slice(folder.length) : []))
  }
}
