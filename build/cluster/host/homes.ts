// The data and backups that apps lose when a machine is removed.

import type { AppBody, AppsBody } from '#lib/apps/shapes.ts'
import { printable } from '#lib/printable.ts'
import { jsonOf } from '../script.ts'
import { APPS } from '../scripts/members.ts'
import type { Machine } from '../settings.ts'
import type { Session } from './session.ts'

/** `listApps` asks a machine. With `--lose-data` it need not answer. */
export async function listApps(
  { reach }: Session,
  other: Machine,
  { losesData }: { losesData: boolean },
): Promise<Partial<AppsBody>> {
  const shell = await reach.machine(other)
  return (
    jsonOf<AppsBody>(await shell.run(APPS).catch(error => (losesData ? '' : Promise.reject(error)))) ?? {}
  )
}

/** `whyHome` names the apps whose data would go with a machine. @param other is absent for the last machine */
export function whyHome(
  { apps, unreadable = [], backups }: Partial<AppsBody>,
  machine: Machine,
  other: Machine | undefined,
): string[] {
  if (apps === undefined || unreadable.length > 0)
    return [`cannot tell which apps have data on ${machine.name}; see \`orlop apps\`, or add --lose-data`]
  return apps
    .filter(({ home }) => home?.id === machine.machineId)
    .map(app => {
      const name = printable(app.name)
      if (other === undefined)
        return `${machine.name} has the data of ${name}. Add --lose-data, or save it first:${typed([`orlop stop ${name}`, `orlop export ${name} > ${name}.tar`])}`
      const hasPoint =
        backups?.apps.some(({ name, last }) => name === app.name && last !== undefined) === true
      return `${machine.name} has the data of ${name}. Add --lose-data, or move it:${typed(stepsOff(app, other.name, hasPoint))}`
    })
}

function typed(steps: readonly string[]): string {
  return `${steps.map(step => `\n    ${step}`).join('')}\n `
}

/** `homeLine` names the apps whose data `--lose-data` gives up. */
export function homeLine({ apps = [] }: Partial<AppsBody>, { name, machineId }: Machine): string[] {
  const own = apps.filter(({ home }) => home?.id === machineId).map(app => app.name)
  return own.length === 0 ? [] : [`THE DATA OF ${printable(own.join(', '))} ON ${name} IS GIVEN UP.`]
}

/** `offsiteLine` says which backups outlive a cluster. */
export function offsiteLine({ apps, backups }: Partial<AppsBody>): string {
  return apps !== undefined && backups?.offsite === undefined
    ? 'No backups are off-site, so nothing can be restored.'
    : 'Only backups off-site stay, and only their kit restores them. `orlop backups --kit FILE` writes it.'
}

/** `stepsOff` returns the commands that give an app another home. Only a deployed one can be moved. */
function stepsOff({ name, home, phase }: AppBody, other: string, hasPoint: boolean): string[] {
  const app = printable(name)
  if (!home!.isUp)
    return [
      hasPoint ? `orlop restore ${app}` : `orlop deploy -p ${app} --home ${other} --restore BACKUP.tar FILE`,
    ]
  if (hasPoint && phase !== 'removed') return [`orlop move ${app} ${other}`]
  return [
    `orlop stop ${app}`,
    `orlop export ${app} > ${app}.tar`,
    `orlop undeploy ${app}`,
    `orlop deploy -p ${app} --home ${other} --restore ${app}.tar FILE`,
  ]
}

/** `pointsLine` names the backups that a machine keeps for others. */
export function pointsLine({ backups }: Partial<AppsBody>, { name, machineId }: Machine): string[] {
  const apps = (backups?.apps ?? []).filter(({ on, home }) => on?.id === machineId && home?.id !== machineId)
  if (apps.length === 0) return []
  const names = printable(apps.map(app => app.name).join(', '))
  const fate = backups!.offsite === undefined ? 'THEY ARE LOST' : 'Those off-site stay'
  return [`${name} has the backups of ${names}. ${fate}; \`orlop backups --on MACHINE\` moves them first.`]
}
