import { readIfThere } from '#lib/host/files.ts'
import { outputOf, type Tool } from '../../kernel/host/tool.ts'
import { type Environment, parseShown, parseVariables } from '../environment.ts'

/** `unitEnvironment` returns the variables that systemd would give a unit now. It need not run, nor exist. */
export async function unitEnvironment(unit: string, tool: Tool): Promise<Environment> {
  const shown = await outputOf(tool, 'systemctl', [
    'show',
    '-p',
    'Environment',
    '-p',
    'EnvironmentFiles',
    unit,
  ])
  const { variables, files } = parseShown(shown)
  const texts = await Promise.all(files.map(readIfThere))
  return Object.assign({}, variables, ...texts.map(text => parseVariables(text?.toString() ?? '')))
}

/** `fleetEnvironment` returns fleet's variables, and the keys of its file as the variables that would override them. */
export async function fleetEnvironment(root: string, tool: Tool): Promise<Environment> {
  const conf = parseVariables((await readIfThere(`${root}/etc/fleet/fleet.conf`))?.toString() ?? '', 'FLEET_')
  return { ...conf, ...(await unitEnvironment('fleet.service', tool)) }
}
