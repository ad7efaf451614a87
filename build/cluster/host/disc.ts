import { join } from 'node:path'
import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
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
    arch?: Arch | undefined
  },
): Promise<string> {
  const { logins, out, isQuick, isLocked } = wish
  const { folder, releases } = session
  if (whyNotHere() !== undefined) throw new UserError(`a disc is built on Linux only, and ${whyNotHere()}`)
  const builder = builderFor(session, [])
  const own = folder.settings.architecture ?? DEFAULT_ARCH
  const { arch = own } = wish
  if (arch !== own && installed(folder.settings).length > 0)
    throw new UserError(`--arch is for a new cluster, and this one is ${own}`)
  let version: string
  if (installed(folder.settings).length === 0) {
    const isMetal = folder.isNew && ARCHITECTURES[arch].hasBios
    const variant = wish.variant ?? (isMetal ? 'metal' : folder.settings.variant)
    await folder.setSettings({
      ...folder.settings,
      architecture: arch === DEFAULT_ARCH ? undefined : arch,
      variant,
    })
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
