import { readFile, realpath } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { textOf } from '#lib/text/decode.ts'
import { compileConfig } from '../../../daemons/cloudinit/config.ts'
import { type Caller, PLAIN, type Profile, parseMachines } from '../machines.ts'
import { fillTemplate } from '../template.ts'

/** The boot server's configuration of machines. */
export interface Machines {
  profiles: readonly Profile[]
  /** The configuration of a machine; undefined when its profile has none. */
  userData(profile: Profile, caller: Caller): string | undefined
}

/** An address for trying the user-data of profiles that are for no certain machine. */
const SOME_MAC = '52-54-00-00-00-01'

/** Without a file, every machine runs from memory and nothing configures it. */
export const NO_FILE: Machines = { profiles: [PLAIN], userData: () => undefined }

/**
 * Reads `machines.yml` and the user-data of its machines, and checks them as the machines would.
 *
 * @throws UserError that names file and line of the first mistake
 */
export async function readMachines(path: string, note: (line: string) => void): Promise<Machines> {
  const profiles = parseMachines(textOf(await readFile(path), path), path)
  const texts = new Map<string, string>()
  for (const profile of profiles) {
    const name = profile.userData
    if (name === undefined) continue
    const file = join(dirname(path), name)
    if (!texts.has(name)) texts.set(name, textOf(await readWithin(path, profile), file))
    check(
      fill(texts.get(name)!, profile, { mac: profile.mac ?? SOME_MAC, uuid: undefined }, file),
      file,
      note,
    )
  }
  const userData = (profile: Profile, caller: Caller) =>
    profile.userData === undefined
      ? undefined
      : fill(texts.get(profile.userData)!, profile, caller, profile.userData)
  return { profiles, userData }
}

/** Refuses user-data outside the folder, because the file's author may not be entitled to read this host's files. */
async function readWithin(path: string, { userData, line }: Profile): Promise<Buffer> {
  const folder = await realpath(dirname(path))
  const place = `${path}:${line}: user_data: `
  let file: string
  try {
    file = await realpath(join(folder, userData!))
  } catch {
    throw new UserError(`${place}${join(dirname(path), userData!)} is not there`)
  }
  if (/^(?:\.\.(?:\/|$)|\/)/.test(relative(folder, file)) || userData!.startsWith('/'))
    throw new UserError(`${place}${userData} leads out of the folder of ${path}`, 'put the file beside it')
  return await readFile(file)
}

function fill(text: string, { hostname, vars }: Profile, { mac }: Caller, file: string): string {
  const own = [...(hostname === undefined ? [] : [['hostname', hostname] as const]), ['mac', mac] as const]
  return fillTemplate(text, new Map([...vars, ...own]), file)
}

function check(text: string, file: string, note: (line: string) => void): void {
  const { findings } = compileConfig(Buffer.from(text), { substitutes: {} })
  for (const { severity, line, message } of findings) {
    const told = `${file}:${line}: ${message}`
    if (severity === 'error') throw new UserError(told)
    note(`${severity}: ${told}`)
  }
}
