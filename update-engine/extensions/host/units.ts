import { UserError } from '#lib/errors.ts'
import type { Extension } from '../document.ts'
import { attempt, confNamesIn } from './activate.ts'
import { runnersOf, unitsIn } from './content.ts'
import { folderOf } from './layers.ts'
import { run, tryRun } from './run.ts'

/**
 * Makes the users, folders and links that extensions need outside of /usr, and has systemd read their units and run
 * their generators.
 *
 * @param warn takes the failure to make users, which is thrown otherwise
 */
export async function settle(set: readonly Extension[], warn?: (line: string) => void): Promise<void> {
  const users = await confNamesIn(set, 'sysusers.d')
  if (users.length > 0)
    await (warn === undefined
      ? run('systemd-sysusers', ...users)
      : attempt(warn, 'systemd-sysusers', ...users))
  const files = await confNamesIn(set, 'tmpfiles.d')
  if (files.length > 0) await tryRun('systemd-tmpfiles', '--create', ...files)
  await run('systemctl', 'daemon-reload')
}

/** Starts units, if there are any. */
export async function startUnits(units: readonly string[], ...flags: string[]): Promise<void> {
  if (units.length > 0) await run('systemctl', 'start', ...flags, ...units)
}

/**
 * Stops the services of extensions that go, and names them.
 *
 * @throws UserError when somebody else runs a program of theirs: nothing was stopped then
 */
export async function stopUnits(gone: readonly Extension[]): Promise<string[]> {
  const units: string[] = []
  for (const extension of gone) {
    const own = await unitsIn(folderOf(extension))
    const runner = (await runnersOf(folderOf(extension))).find(({ unit }) => !own.includes(unit ?? ''))
    if (runner !== undefined)
      throw new UserError(
        `extension ${extension.name} is in use: process ${runner.pid} runs ${runner.program}`,
        'end it first',
      )
    for (const unit of own) if (await tryRun('systemctl', 'is-active', '--quiet', unit)) units.push(unit)
  }
  if (units.length > 0) await run('systemctl', 'stop', ...units)
  return units
}
