import { join } from 'node:path'
import { isThere } from '#lib/host/files.ts'
import { channelPath } from '../../../update-engine/release/places.ts'
import { installed, type Machine } from '../settings.ts'
import { answering, type Surveyed } from '../survey.ts'
import { copyOwnRoot, hasChannel, pull, push } from './mirror.ts'
import { CHANNEL } from './releases.ts'
import { type Session, shown } from './session.ts'

/** `updateServerOf` returns the machine that serves the releases, if it is installed. */
export function updateServerOf({ folder: { settings } }: Session): Machine | undefined {
  return installed(settings).find(({ name }) => name === settings.updateServer)
}

/** `stock` gives a new update server its releases: those of the machine that served them before, or this computer's. */
export async function stock(session: Session, cluster: readonly Surveyed[], server: Machine): Promise<void> {
  if (await hasChannel(session, server)) return
  const former = answering(cluster).find(
    ({ machine, seen }) => machine.name !== server.name && seen.userData.includes('update-server.service'),
  )
  if (former !== undefined) await pull(session, former.machine)
  if (!(await isThere(join(session.releases.path, channelPath(CHANNEL, session.releases.arch)))))
    return session.progress.note(
      `${server.name} has no release to serve; run \`orlop cluster update\` before you add a machine.`,
    )
  const running = cluster.find(({ machine }) => machine.name === server.name)?.seen?.version
  if (running !== undefined)
    await shown(session, `${server.name}: copying its own system`, () =>
      copyOwnRoot(session, server, running),
    )
  await push(session, server)
}
