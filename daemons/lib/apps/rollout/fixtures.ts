// The two fixed units, which run no container: one keeps appd running, and one marks an app's home. This is not test data.

import { parseUnit, serializeUnit } from '../../fleet/unit/file.ts'
import type { Home } from '../head.ts'
import { APPS_UNIT, homeUnit } from '../names.ts'
import type { Step } from './steps.ts'
import type { FleetView } from './view.ts'

const IDLE = '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n'

export const APPS_TEXT = `[Unit]\nDescription=Keeps appd running while an app is deployed\nWants=appd.service\n\n${IDLE}\n[X-Fleet]\nGlobal=true\n`

/** `hasAppsUnit` tells whether `APPS_UNIT` exists and is ours. A user may have had a unit of that name before. */
export function hasAppsUnit({ units }: FleetView): boolean {
  const options = units.get(APPS_UNIT)?.options ?? []
  return options.some(({ name, value }) => name === 'Wants' && value === 'appd.service')
}

/** `homeText` returns the text of an app's home unit: bound to its machine, or with the metadata that one must have. */
export function homeText(app: string, where: Home | readonly string[]): string {
  const lines =
    'id' in where
      ? [`MachineID=${where.id}`]
      : ['Rebalance=no', ...where.map(pair => `MachineMetadata=${pair}`)]
  return `[Unit]\nDescription=${app}: the home of its data\n\n${IDLE}\n[X-Fleet]\n${lines.join('\n')}\n`
}

/** `settlingHome` returns the step that gives the home unit its text, unless it has it. */
export function settlingHome(app: string, where: Home | readonly string[], view: FleetView): Step[] {
  const [unit, text] = [homeUnit(app), homeText(app, where)]
  const { options } = view.units.get(unit) ?? {}
  return options !== undefined && serializeUnit(options) === serializeUnit(parseUnit(text))
    ? []
    : [{ kind: 'launch', unit, text }]
}
