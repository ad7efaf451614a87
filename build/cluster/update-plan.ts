// The decisions of `orlop cluster update`, and its plan.

import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { compareVersions } from '../../update-engine/release/version.ts'
import type { Rollout } from '../../update-engine/server/api.ts'
import type { Settings } from './settings.ts'
import { answering, type Surveyed } from './survey.ts'
import { commonVersion } from './versions.ts'

/** `Offer` is what the update server has. The newest version comes first. */
export interface Offer {
  rollout: Pick<Rollout, 'version' | 'isBack' | 'before'> | undefined
  versions: string[]
}

interface UpdateFlags {
  isNow: boolean
  goesBack: boolean
  isLocked?: boolean
  skipsRehearsal?: boolean
  retries?: boolean
}

/** `rolloutTarget` returns the version that the machines get, and whether the server has it set. @throws UserError */
export function rolloutTarget(
  { rollout, versions }: Offer,
  running: readonly string[],
  goesBack: boolean,
): { version: string; isSet: boolean } {
  if (!goesBack) {
    const [version] = versions
    if (version === undefined) throw new UserError('the update server has no release')
    const isSet = rollout === undefined ? running.every(one => one === version) : rollout.version === version
    return { version, isSet }
  }
  // A command that is typed again goes no further back.
  if (rollout?.isBack) return { version: rollout.version, isSet: true }
  const current = rollout?.version ?? commonVersion(running)!
  const version = rollout?.before ?? versions.find(one => compareVersions(one, current) < 0)
  if (version === undefined) throw new UserError('there is no release before this one')
  return { version, isSet: false }
}

/** `heldRelease` returns the release whose packages `hold:` keeps. A newer one may have the very package that is meant. */
export function heldRelease(rollout: Offer['rollout'], running: readonly string[]): string | undefined {
  return rollout?.isBack ? rollout.version : running.toSorted(compareVersions).at(-1)
}

/** `windowWords` ends a sentence about restarts with their time. */
export function windowWords({ window }: Settings): string {
  return window === 'any' ? '' : ` from ${window.replace('-', ' to ')} UTC`
}

/** `updateLines` is the plan. @param offer is undefined if the update server does not tell @throws UserError */
export function updateLines(
  settings: Settings,
  cluster: readonly Surveyed[],
  offer: Offer | undefined,
  flags: UpdateFlags,
): string[] {
  const running = answering(cluster).map(({ seen }) => seen.version)
  const groups = Map.groupBy(cluster, ({ seen }) => seen?.version ?? 'unreachable')
  const before = flags.goesBack && offer ? rolloutTarget(offer, running, true).version : undefined
  return [
    ...[...groups].map(([state, some]) => `${some.map(({ machine }) => machine.name).join(', ')}: ${state}`),
    ...(offer
      ? []
      : [`The update server on ${settings.updateServer} does not list its releases, and is set up first.`]),
    ...(flags.goesBack
      ? [`The machines GO BACK to ${printable(before ?? 'the release before')}.`]
      : releaseLines(settings, offer, flags)),
    ...(flags.goesBack && offer?.rollout?.isBack
      ? ['That was asked for before. A machine keeps only one earlier release, so --back goes no further.']
      : []),
    ...(flags.goesBack && settings.builder === 'cluster'
      ? [
          'The builder holds the packages that the newer release has changed, until each has a higher version.',
        ]
      : []),
    ...(flags.goesBack && settings.firewall
      ? [
          'If that release is from before the firewall, their ports are open again; `orlop cluster status` then says so.',
        ]
      : []),
    flags.isNow
      ? 'Machines that need it RESTART NOW, one at a time. Apps with data on one are down meanwhile.'
      : `Machines that need it restart one at a time${windowWords(settings)}.`,
  ]
}

function releaseLines(
  { builder, updateServer, hold = [] }: Settings,
  offer: Offer | undefined,
  flags: UpdateFlags,
): string[] {
  const fixes = flags.isLocked ? 'its locked packages' : 'the newest fixes'
  const who =
    builder === 'here'
      ? `This computer builds a release of its Orlop and ${fixes}`
      : `${updateServer} gets this computer's Orlop, unless its own is newer, and builds a release with ${fixes}`
  const [newest = 'none'] = offer?.versions ?? []
  return [
    `${who}${flags.skipsRehearsal ? ', WITHOUT A REHEARSAL' : ''}.`,
    `That is rolled out, or ${offer ? `the newest release (${newest})` : 'the newest release'} if the system is still the same.`,
    ...(hold.length > 0 ? [`cluster.yml holds ${hold.join(', ')}.`] : []),
    ...(flags.retries ? ['Packages that the builder has held ARE TRIED AGAIN, also on the machines.'] : []),
    'Releases below the newest three are deleted, unless a machine may run them.',
    ...(offer?.rollout?.isBack ? [`THIS ENDS THE ROLL-BACK to ${printable(offer.rollout.version)}.`] : []),
  ]
}
