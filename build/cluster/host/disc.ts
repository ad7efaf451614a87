import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import type { Login } from '../logins.ts'
import { installed } from '../settings.ts'
import { answering } from '../survey.ts'
import { commonVersion } from '../versions.ts'
import { whyNotHere } from './builders.ts'
import { builderFor } from './grow.ts'
import { firstSurvey, needAnswer } from './machines.ts'
import { pull } from './mirror.ts'
import type { Session } from './session.ts'
import { needServer } from './update.ts'

/** `makeDisc` writes the cluster's release as a disc on which these keys may log in. It returns the file's path. */
export async function makeDisc(
  session: Session,
  wish: {
    logins: readonly Login[]
    out: string
    isQuick: boolean
    isLocked: boolean
    variant: string | undefined
  },
): Promise<string> {
  const { logins, out, isQuick, isLocked } = wish
  const { folder, releases } = session
  if (whyNotHere() !== undefined)
    throw new UserError(`a disc is built on Linux x86-64 only, and ${whyNotHere()}`)
  const builder = builderFor(session, [])
  let version: string
  if (installed(folder.settings).length === 0) {
    const variant = wish.variant ?? (folder.isNew ? 'metal' : folder.settings.variant)
    await folder.setSettings({ ...folder.settings, variant })
    if (folder.logins.length === 0) await folder.setLogins(logins)
    version = await releases.make(builder, { isQuick, packages: { isLocked } })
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
