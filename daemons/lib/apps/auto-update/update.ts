// The verdict on an image that was pulled for an update, and the roll-out that installs it.

import type { Head } from '../head.ts'
import { reachesData } from '../plan/auto-update.ts'
import { planRedeploy } from '../plan/redeploy.ts'
import type { ImageFacts, Revision } from '../revision.ts'
import { hashesOf } from '../rollout/tried.ts'
import type { FleetView } from '../rollout/view.ts'
import { TRIED } from './standing.ts'
import type { Use } from './uses.ts'

/** The author of these revisions in an app's history. */
const AUTHOR = 'auto-update'

export type Update =
  /** Only the image of another architecture has changed. */
  { kind: 'same' } | { kind: 'held'; why: string } | { kind: 'ready'; revision: Revision; head: Head }

/** `planUpdate` compares the running image with the pulled one. In doubt it holds the new one back. */
export function planUpdate(
  use: Use,
  old: ImageFacts,
  pulled: ImageFacts,
  view: FleetView,
  now: number,
): Update {
  const { app, running, name, services, image } = use
  if (pulled.id !== undefined && pulled.id === old.id) return { kind: 'same' }
  const why = whyHeld(use, old, pulled)
  if (why !== undefined) return { kind: 'held', why }

  const names = new Map(services.map(service => [service, image.name]))
  const choice = { kind: 'chosen' as const, app, running, names, notes: [] }
  const plan = planRedeploy(choice, { tags: {} }, { [image.name]: pulled }, view)
  if (plan.kind === 'unchanged') return { kind: 'same' }
  if (plan.kind !== 'ready')
    return { kind: 'held', why: plan.kind === 'busy' ? plan.reason : plan.refusals[0]! }

  // The image that is replaced has done nothing wrong. If its tag returns to it, so does the app.
  const replaced = hashesOf(old)
  const tried = plan.head.tried![name]!.filter(hash => !replaced.includes(hash))
  const head: Head = {
    ...plan.head,
    tried: { ...plan.head.tried, [name]: tried },
    ...(!running.deployed?.isAutomatic && { byHand: running.number }),
    ...(reachesData(running, services) && { needsPoint: true }),
  }
  const revision = { ...plan.revision, deployed: { at: now, by: AUTHOR, isAutomatic: true as const } }
  return { kind: 'ready', revision, head }
}

function whyHeld(
  { app, running, name, services }: Use,
  old: ImageFacts,
  pulled: ImageFacts,
): string | undefined {
  if (hashesOf(pulled).some(hash => app.head.tried?.[name]?.includes(hash))) return TRIED
  // A volume on NFS, or a path of the machine, is in no backup, and a database there is still one.
  const keepsFiles = running.services.some(
    one => services.includes(one.name) && (one.isAtHome || one.volumes.length > 0),
  )
  const major = keepsFiles || reachesData(running, services) ? majorChange(old, pulled) : undefined
  if (major !== undefined) return major
  const [had, has] = [old, pulled].map(({ volumes }) => volumes.join(', ') || 'none')
  if (had !== has) return `its VOLUMEs are ${has}, and were ${had}`
  // Docker gives a container the labels of its image, and `orlop.trusted` opens the cluster's ports to it.
  const label = pulled.orlopLabels?.find(one => !old.orlopLabels?.includes(one))
  return label && `it has the new label ${label}`
}

function majorChange({ majors: was }: ImageFacts, { majors: now }: ImageFacts): string | undefined {
  if (was === undefined || now === undefined) return 'its major version cannot be compared'
  const key = Object.keys({ ...was, ...now }).find(one => was[one] !== now[one])
  return (
    key && `it is another major version: ${key} is ${now[key] ?? 'not set'}, and was ${was[key] ?? 'not set'}`
  )
}
