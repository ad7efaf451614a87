import { readIfThere } from '#lib/host/files.ts'
import { shownEnvironment } from '#lib/update-conf/host/environment.ts'
import { outputOf, type Tool } from '../../kernel/host/tool.ts'
import { type Environment, parseVariables } from '../environment.ts'

/**
 * `unitEnvironment` returns the variables that systemd would give a unit now. It need not run, nor exist.
 *
 * @param ownFile the environment file that the unit itself names, which systemd does not show while the unit is masked
 */
export async function unitEnvironment(unit: string, tool: Tool, ownFile?: string): Promise<Environment> {
  return await shownEnvironment(unit, args => outputOf(tool, 'systemctl', args), ownFile)
}

/** `fleetEnvironment` returns fleet's variables, and the keys of its file as the variables that would override them. */
export async function fleetEnvironment(root: string, tool: Tool): Promise<Environment> {
  const conf = parseVariables((await readIfThere(`${root}/etc/fleet/fleet.conf`))?.toString() ?? '', 'FLEET_')
  // fleet is masked while its keys move to another etcd. The mesh must not fall back to the default one meanwhile.
  return { ...conf, ...(await unitEnvironment('fleet.service', tool, `${root}/etc/default/fleet`)) }
}
