import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { type Arch, archCalled } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import type { Extension } from '../../../update-engine/extensions/document.ts'
import { probeOf, unmetNeed } from '../../../update-engine/extensions/needs.ts'
import type { Ssh } from '../../vm/machine/host/ssh.ts'

/** An emulated machine on a busy host takes minutes to copy, hash and merge several extensions. */
const SILENCE_MS_MAX = 900_000

export interface Guest {
  version: string
  arch?: Arch | undefined
  extensions: { extension: Pick<Extension, 'name' | 'verity'>; state: string }[]
}

/** A signed file of an extension. */
export interface ExtensionFile {
  path: string
  extension: Extension
}

export type Shell = Pick<Ssh, 'exec'>

/**
 * Asks a machine what it runs.
 *
 * @param needs what each extension needs of the system, by its name
 * @throws UserError when it does not answer, or lacks something that is needed
 */
export async function askGuest(ssh: Shell, needs: ReadonlyMap<string, readonly string[]>): Promise<Guest> {
  const all = [...needs].flatMap(([name, list]) => list.map(need => ({ name, need })))
  const probes = all.map(({ need }) => `${probeOf(need)} > /dev/null; echo $?`)
  const command = [
    '. /etc/os-release',
    'echo "$NAME"',
    'echo "$VERSION_ID" $(uname -m)',
    ...probes,
    'extensionctl list --json',
  ]
  const [system = '', runs = '', ...lines] = (await call(ssh, command.join('; '))).stdout.split('\n')
  const unmet = all.find((_, index) => lines[index] !== '0')
  if (unmet !== undefined) throw unmetNeed(unmet.name, unmet.need, system)
  const [version = '', machine] = runs.split(' ')
  const arch = archCalled(machine)
  return { version, ...(arch && { arch }), extensions: JSON.parse(lines[all.length]!) }
}

/**
 * Installs those of the files that a machine does not use yet, all or none.
 *
 * @param machine its name, for the progress
 * @returns the names of those that were installed
 */
export async function installFiles(
  ssh: Shell,
  { machine, guest, files }: { machine: string; guest: Guest; files: readonly ExtensionFile[] },
  progress: Progress,
): Promise<string[]> {
  const used = guest.extensions
    .filter(({ state }) => state === 'used')
    .map(({ extension }) => extension.verity.rootHash)
  const missing = files.filter(({ extension }) => !used.includes(extension.verity.rootHash))
  const names = missing.map(({ extension }) => extension.name)
  if (missing.length === 0) return names
  // /tmp is in memory, of which these machines have little.
  const place = (await call(ssh, 'mktemp -d /var/tmp/orlop-extensions.XXXXXX')).stdout.trim()
  const sizes = await Promise.all(missing.map(async ({ path }) => (await stat(path)).size))
  const total = sizes.reduce((sum, size) => sum + size)
  let task = progress.begin(`${machine}: copying ${names.join(', ')}`, { total, unit: 'bytes' })
  try {
    for (const [index, { path, extension }] of missing.entries()) {
      await call(ssh, `cat > ${place}/${extension.name}.ext`, path)
      task.advance(sizes[index]!)
    }
    task.end()
    task = progress.begin(`${machine}: installing`)
    const { stderr } = await call(ssh, `cd ${place} && sudo extensionctl install *.ext`)
    for (const line of stderr.split('\n')) if (line !== '') progress.note(`${machine}: ${line}`)
    return names
  } finally {
    task.end()
    await ssh.exec(`rm -rf ${place}`)
  }
}

/** Removes those of the extensions that a machine has, and returns their names. */
export async function removeNamed(ssh: Shell, guest: Guest, names: readonly string[]): Promise<string[]> {
  const present = names.filter(name => guest.extensions.some(({ extension }) => extension.name === name))
  if (present.length > 0) await call(ssh, `sudo extensionctl remove ${present.join(' ')}`)
  return present
}

async function call(
  ssh: Shell,
  command: string,
  input?: string,
): Promise<{ stdout: string; stderr: string }> {
  const options = input === undefined ? {} : { input: createReadStream(input) }
  const { code, stdout, stderr } = await ssh.exec(command, { ...options, silenceMs: SILENCE_MS_MAX })
  if (code === 0) return { stdout, stderr }
  throw new UserError(
    stderr
      .trim()
      .split('\n')
      .at(-1)
      ?.replace(/^extensionctl: /, '') || `status ${code}`,
  )
}
