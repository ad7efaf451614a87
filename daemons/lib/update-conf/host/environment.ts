import { readIfThere } from '../../host/files.ts'
import { type Environment, parseShown, parseVariables } from '../environment.ts'

/**
 * `shownEnvironment` returns the variables that systemd would give a unit now. It need not run, nor exist.
 *
 * @param systemctl returns the output of systemctl with these arguments
 * @param ownFile the environment file that the unit itself names, which systemd does not show while the unit is masked
 */
export async function shownEnvironment(
  unit: string,
  systemctl: (args: readonly string[]) => Promise<string>,
  ownFile?: string,
): Promise<Environment> {
  const properties = ['LoadState', 'Environment', 'EnvironmentFiles'].flatMap(name => ['-p', name])
  const shown = await systemctl(['show', ...properties, unit])
  const { variables, files } = parseShown(shown)
  if (ownFile !== undefined && /^LoadState=masked$/m.test(shown)) files.unshift(ownFile)
  const texts = await Promise.all(files.map(readIfThere))
  return Object.assign({}, variables, ...texts.map(text => parseVariables(text?.toString() ?? '')))
}
