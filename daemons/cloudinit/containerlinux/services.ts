import { Findings } from '../cloudconfig/findings.ts'
import { compileServices } from '../cloudconfig/services.ts'
import type { View } from '../cloudconfig/view.ts'
import type { Step } from '../plan/plan.ts'
import type { Finding } from '../plan/report.ts'
import { lastingOptions } from './flannel.ts'

/**
 * The steps of programs that a Container Linux Config sets up, by the sections of a cloud-config that say the same.
 * They are persistent: Ignition is applied once, while a cloud-config is applied again at each start.
 */
export function serviceSteps(coreos: View, findings: Finding[]): Step[] {
  const { oem, flannel, secrets, update, units, commands } = compileServices(coreos, new Findings(findings))
  return [
    ...oem,
    ...flannel.flatMap(lastingOptions),
    ...secrets,
    ...update,
    ...units.map(unit => ({ ...unit, runtime: false })),
    ...commands,
  ]
}
