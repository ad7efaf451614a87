// Two apps write the same data only if that was asked for: docs/apps-data.md, "Data that apps share".

import { volumeOf } from '../archive/manifest.ts'
import { mountsOf } from '../mounted.ts'
import { keyOf, type Revision } from '../revision.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import { cleanPath, isMachinePath, isWithin, overlaps } from '../translate/paths.ts'
import { isAppPath, isInVolume } from '../translate/system.ts'
import type { HomePlan } from './home.ts'

/** `Use` is data that an app writes, or keeps. */
interface Use {
  key: string
  /** Where its files are, under each of their names. Two uses meet if any of these overlap. */
  places: string[]
  /** It is not bound to the home: a global service's, or a file server's. */
  isAnywhere: boolean
}

interface Sharing {
  /** With `isShared` on the data that `--share` names. */
  revision: Revision
  notes: string[]
  refusals: string[]
}

interface Scene {
  app: AppState | undefined
  apps: readonly AppState[]
  view: FleetView
}

/** `planSharing` refuses to let an app begin to write the data of another. The home checks that again. */
export function planSharing(
  revision: Revision,
  { app, apps, view }: Scene,
  { home = app?.head.home, isFresh }: HomePlan,
  share: readonly string[] = [],
): Sharing {
  const written = writtenBy(revision)
  // Apps that share already go on. On a new home the app has shared nothing so far.
  const had = (app ? usesOf(app) : []).filter(({ isAnywhere }) => isAnywhere || !isFresh)
  const isNamed = (key: string): boolean => share.includes(wordOf(key))
  const isAllowed = ({ key, places }: Use): boolean =>
    isNamed(key) ||
    revision.data.some(datum => keyOf(datum) === key && datum.kind === 'volume' && datum.isExternal) ||
    places.every(place => had.some(old => old.places.some(top => isWithin(place, top))))
  const notes: string[] = []
  const refusals = share
    .filter(word => !written.some(({ key }) => wordOf(key) === word))
    .map(word => `--share ${word}: no service writes it. Name a volume, or a path on the home`)
  for (const other of apps.filter(({ name }) => name !== revision.app)) {
    const homes = [other.head.home, other.head.newHome].filter(one => one !== undefined)
    const mayMeet = home === undefined || homes.length === 0 || homes.some(({ id }) => id === home.id)
    const theirs = usesOf(other)
    for (const use of written) {
      const met = theirs.find(one => (mayMeet || use.isAnywhere || one.isAnywhere) && meets(use, one))
      if (met === undefined) continue
      const isAnywhere = use.isAnywhere || met.isAnywhere
      const where =
        isAnywhere || homes.length === 0 ? '' : ` on ${homes.map(({ name }) => name).join(' and ')}`
      const what = `${use.key} ${met.key === use.key ? 'is' : `overlaps ${met.key},`} data of the app ${other.name}${where}`
      if (isAllowed(use)) notes.push(`${what}, and ${revision.app} writes it too`)
      else
        refusals.push(
          `volumes: ${what}. ${waysOut(use, !isAnywhere && view.machines.size > 1 && !app?.head.home)}`,
        )
    }
  }
  const data = revision.data.map(datum => (isNamed(keyOf(datum)) ? { ...datum, isShared: true } : datum))
  return { revision: { ...revision, data }, notes, refusals }
}

function waysOut({ key, places }: Use, mayChooseHome: boolean): string {
  const own = volumeOf(key) === undefined ? 'path' : places.length > 1 ? 'name and device' : 'name'
  const elsewhere = mayChooseHome ? ', or choose another machine by --home' : ''
  return `For data of its own, give it another ${own}${elsewhere}; to let both apps write it, add --share ${wordOf(key)}`
}

function wordOf(key: string): string {
  return volumeOf(key) ?? key
}

function meets(a: Use, b: Use): boolean {
  return a.places.some(place => b.places.some(other => overlaps(place, other)))
}

/** `usesOf` counts a roll-out that is under way, and kept data that no service mounts now, as after `undeploy`. */
function usesOf({ head, revisions }: AppState): Use[] {
  const isAdvancing = ['preparing', 'rolling', 'watching'].includes(head.phase)
  const live = [head.good, ...(isAdvancing ? [head.target] : [])].flatMap(
    number => revisions.get(number) ?? [],
  )
  const mounted = live.flatMap(mountsOf).map(({ key }) => key)
  const kept = head.made
    .filter(key => !mounted.includes(key))
    .map(key => ({ key, places: placesOf(key, [...revisions.values()]), isAnywhere: false }))
  return [...live.flatMap(writtenBy), ...kept]
}

function writtenBy(revision: Revision): Use[] {
  const uses = new Map<string, Use>()
  for (const { service, key, kind, isWritable } of mountsOf(revision)) {
    const isPath = key.startsWith('/')
    // Agents mount the machine's own folders, often without `:ro`. Those are no app's data.
    const lasts = isPath ? !isMachinePath(key, '/') || isAppPath(key) || isInVolume(key) : kind !== 'other'
    if (!isWritable || !lasts) continue
    const isGlobal = revision.services.some(one => one.name === service && one.kind === 'global')
    const isAnywhere = isGlobal || (!isPath && kind !== 'data')
    uses.set(key, { key, places: placesOf(key, [revision]), isAnywhere })
  }
  return [...uses.values()]
}

function placesOf(key: string, revisions: readonly Revision[]): string[] {
  const name = volumeOf(key)
  if (name === undefined) return [realPath(key)]
  const volumes = revisions.flatMap(({ data, services }) => [
    ...data.filter(datum => datum.kind === 'volume'),
    ...services.flatMap(service => service.volumes),
  ])
  const { type = '', o = '', device } = volumes.find(volume => volume.name === name)?.options ?? {}
  const folder = `/var/lib/docker/volumes/${name}`
  if (device === undefined) return [folder]
  if (!/^(nfs4?|cifs|smb3)$/.test(type)) return [folder, realPath(device)]
  // NFS has `SERVER:/EXPORT`, or the server in `addr=`. CIFS has `//SERVER/SHARE`.
  const server = /^(.*):\//.exec(device)?.[1] || /(?:^|,)addr=([^,]*)/.exec(o)?.[1] || ''
  const remote = device.startsWith('//') ? device : `/${server}/${device.replace(/^.*:\//, '')}`
  return [folder, `server ${cleanPath(remote)}`]
}

/** A machine keeps these four folders in /var. Only the home knows other links. */
function realPath(path: string): string {
  return (cleanPath(path) ?? path).replace(/^\/(srv|opt|mnt|media)(?=\/|$)/, '/var/$1')
}
