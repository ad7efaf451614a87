import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { ARCHITECTURES, type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Login } from '../logins.ts'
import { installed, type Settings } from '../settings.ts'
import { answering } from '../survey.ts'
import { commonVersion } from '../versions.ts'
import { whyNotHere } from './builders.ts'
import { builderFor } from './grow.ts'
import { firstSurvey, needAnswer } from './machines.ts'
import { pull } from './mirror.ts'
import { buildMistakes } from './recipes.ts'
import { refuse, type Session } from './session.ts'
import { needServer } from './update.ts'

type DiscOptions = Parameters<typeof makeDisc>[1]

/** `discLines` says what `makeDisc` would do, and changes nothing. @throws UserError if it could not */
export async function discLines({ folder }: Session, options: DiscOptions): Promise<string[]> {
  if (whyNotHere() !== undefined) throw new UserError(`a disc is built on Linux only, and ${whyNotHere()}`)
  const settings = settingsFor(folder, options)
  refuse(await buildMistakes(folder, settings))
  const disc = `This builds a disc of the cluster's release in ${options.out}. No machine changes.`
  if (installed(settings).length > 0) return [disc]
  return [`This writes ${folder.shown('')}, and signs a release of the variant ${settings.variant}.`, disc]
}

/** `settingsFor` returns the settings that the disc is built from. Only a cluster without machines can choose them. */
function settingsFor({ settings, isNew }: Session['folder'], options: DiscOptions): Settings {
  const own = settings.architecture ?? DEFAULT_ARCH
  const { arch = own } = options
  if (installed(settings).length > 0) {
    if (arch !== own) throw new UserError(`--arch is for a new cluster, and this one is ${own}`)
    return settings
  }
  const variant = options.variant ?? (isNew && ARCHITECTURES[arch].hasBios ? 'metal' : settings.variant)
  return { ...settings, architecture: arch === DEFAULT_ARCH ? undefined : arch, variant }
}

/** `makeDisc` writes the cluster's release as a disc on which these keys may log in. It returns the file's path. */
export async function makeDisc(
  session: Session,
  options: {
    logins: readonly Login[]
    out: string
    isQuick: boolean
    isLocked: boolean
    variant: string | undefined
    arch?: Arch | undefined
  },
): Promise<string> {
  const { logins, out, isQuick, isLocked } = options
  const { folder, releases } = session
  for (const line of await discLines(session, options)) session.progress.note(line)
  const runner = builderFor(session, [])
  await mkdir(out, { recursive: true })
  let version: string
  if (installed(folder.settings).length === 0) {
    await folder.setSettings(settingsFor(folder, options))
    if (folder.logins.length === 0) await folder.setLogins(logins)
    version = await releases.make(runner, { isQuick, packages: { isLocked } })
    await releases.offer()
  } else {
    const cluster = await firstSurvey(session)
    needAnswer(cluster)
    version = commonVersion(answering(cluster).map(({ seen }) => seen.version))!
    await pull(session, needServer(session, cluster), version)
  }
  const path = join(out, `orlop-${folder.settings.id}-${version}.iso`)
  await releases.makeDisc(runner, { version, isQuick, discKeys: logins.map(({ key }) => key) }, path)
  return path
}
