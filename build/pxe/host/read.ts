import { realpath } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { isAbsent } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { type Checked, Checker } from '../check.ts'
import { type Caller, PLAIN, type Profile, parseMachines } from '../machines.ts'
import { Template } from '../template.ts'
import { Warnings } from '../warnings.ts'

export interface Machines {
  profiles: readonly Profile[]
  /** Some user-data has `<secret>` as the secret of its mesh. */
  needsSecret?: boolean
  /** The configuration of a machine; undefined when its profile has none. */
  userData(profile: Profile, caller: Caller): string | undefined
}

/** A stand-in address for checking the user-data of profiles without a `mac`. */
const SOME_MAC = '52-54-00-00-00-01'
/** The user-data of all machines together, since each one's is checked at the start: 100 KiB for 10,000 machines. */
const TOTAL_MIB_MAX = 1024

/** Without a file, every machine runs from memory and nothing configures it. */
export const NO_FILE: Machines = { profiles: [PLAIN], userData: () => undefined }

/**
 * Reads `machines.yml` and the user-data of its machines, and checks them as the machines would.
 *
 * @param note receives each warning once
 * @throws UserError that names file and line of the first mistake
 */
export async function readMachines(path: string, note: (line: string) => void): Promise<Machines> {
  const warnings = new Warnings()
  const profiles = parseMachines(await readText(path), path, warnings)
  const checkers = await readUserData(path, profiles)
  const checked = new Map<Profile, Omit<Checked, 'findings'>>()
  for (const profile of profiles)
    if (profile.userData !== undefined)
      checked.set(profile, check(checkers.get(profile.userData)!, profile, path, warnings))
  for (const line of warnings.lines()) note(line)
  const userData = (profile: Profile, { mac }: Caller): string | undefined =>
    profile.userData === undefined
      ? undefined
      : checkers.get(profile.userData)!.template.fill(valuesOf(profile, mac), checked.get(profile)?.asYaml)
          .text
  return { profiles, userData, needsSecret: [...checked.values()].some(one => one.needsSecret) }
}

/** Reads each file of user-data once. */
async function readUserData(path: string, profiles: readonly Profile[]): Promise<Map<string, Checker>> {
  const checkers = new Map<string, Checker>()
  let total = 0
  for (const profile of profiles) {
    const name = profile.userData
    if (name === undefined) continue
    if (!checkers.has(name)) {
      const file = join(dirname(path), name)
      const text = await readText(await findWithin(path, profile), { place: file })
      checkers.set(name, new Checker(new Template(text, file)))
    }
    total += checkers.get(name)!.template.text.length
    if (total > TOTAL_MIB_MAX * 1024 * 1024)
      throw new UserError(
        `${path}:${profile.line}: the user-data of all machines is larger than ${TOTAL_MIB_MAX} MiB together`,
        'let the machines download large files',
      )
  }
  return checkers
}

/** Refuses user-data outside the folder, because the file's author may not be entitled to read this host's files. */
async function findWithin(path: string, { userData, line }: Profile): Promise<string> {
  const folder = await realpath(dirname(path))
  const place = `${path}:${line}: user_data: `
  const file = await realpath(join(folder, userData!)).catch((error: unknown) => {
    const problem = isAbsent(error) ? 'does not exist' : `cannot be read (${errorCode(error)})`
    throw new UserError(`${place}${join(dirname(path), userData!)} ${problem}`)
  })
  if (/^(?:\.\.(?:\/|$)|\/)/.test(relative(folder, file)) || userData!.startsWith('/'))
    throw new UserError(`${place}${userData} is outside the folder of ${path}`, 'put the file beside it')
  return file
}

function valuesOf({ hostname, vars }: Profile, mac: string): Map<string, string> {
  const values = new Map(vars)
  if (hostname !== undefined) values.set('hostname', hostname)
  return values.set('mac', mac)
}

/** Checks the user-data of a profile. Its findings become an error or warnings. */
function check(
  checker: Checker,
  profile: Profile,
  path: string,
  warnings: Warnings,
): Omit<Checked, 'findings'> {
  try {
    const { findings, ...checked } = checker.check(valuesOf(profile, profile.mac ?? SOME_MAC))
    for (const { severity, line, path: key, message } of findings) {
      const place = `${checker.template.path}:${line}`
      if (severity === 'error') throw new UserError(`${place}: ${message}`)
      // Messages quote values, which differ from machine to machine.
      const kind = `${place} ${key} ${message.replaceAll(/"[^"]*"|'[^']*'|\S*\d\S*/g, '')}`
      warnings.add(kind, `${severity}: ${place}: ${message}`)
    }
    return checked
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    const machine = `the machine is in ${path}:${profile.line}`
    throw new UserError(error.message, error.hint === undefined ? machine : `${error.hint}; ${machine}`)
  }
}
