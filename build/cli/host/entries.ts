// The machines of a cluster's folder, and the way to each.

import { UserError } from '#lib/errors.ts'
import { Folder } from '../../cluster/host/folder.ts'
import { Routes } from '../../cluster/host/ssh.ts'
import { installed, publicAddress, SETTINGS_FILE } from '../../cluster/settings.ts'
import type { Entry } from './access.ts'
import { shownPath } from './choice.ts'

/** `Found` is a cluster that has a machine. */
export interface Found {
  /** It names the cluster for the user, who may know it by its folder or by its address. */
  name: string
  entries: Entry[]
}

/** `entriesOf` reads a folder. Each login checks the host key that the folder has. @throws UserError */
export async function entriesOf(path: string): Promise<Found> {
  const folder = await Folder.read(path)
  if (folder.isNew)
    throw new UserError(
      `${folder.shown(SETTINGS_FILE)} is missing`,
      "restore it, name the cluster's folder with --cluster, or choose the virtual machines with --local",
    )
  const machines = installed(folder.settings)
  if (machines.length === 0)
    throw new UserError(`${shownPath(path)}/ has no machine yet`, 'run `orlop cluster create USER@HOST`')
  const routes = new Routes(folder.knownHosts)
  const entries = machines.map(machine => ({
    name: machine.name,
    address: machine.address,
    visited: [machine.machineId!, publicAddress(machine)] as const,
    async ssh(options: readonly string[]) {
      const route = await routes.route(machine)
      return ['ssh', ...options, ...route.options, '--', route.host]
    },
  }))
  return { name: nameOf(folder), entries }
}

/** `nameOf` names a cluster that has a machine. */
export function nameOf({ path, settings }: Folder): string {
  return `${shownPath(path)}/ (${someOf(installed(settings).map(publicAddress))})`
}

/** `someOf` names the first of some addresses, and counts the rest. */
export function someOf([first, ...others]: readonly string[]): string {
  return others.length === 0 ? `${first}` : `${first} and ${others.length} more`
}
