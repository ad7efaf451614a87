// The slow work of a roll-out, for people.

import { counted } from '../../text/words.ts'
import { containerName, instanceOf } from '../names.ts'
import { isPastReturn } from '../rollout/begin.ts'
import { Timers } from '../rollout/timers.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import { unitWork, workKey } from '../rollout/work.ts'
import type { WorkBody } from '../shapes.ts'

const VERBS = { job: 'running', create: 'getting its image', stop: 'stopping', task: 'running' } as const
const ID_DIGITS = 8

/** `workOf` returns the leader's notes that still hold. A leader of an older release leaves them in the head. */
export function workOf(app: AppState, view: FleetView): WorkBody[] {
  const current = unitWork(app, view).map(workKey)
  return Timers.notesOf(app)
    .filter(note => note.kind === 'task' || current.includes(workKey(note)))
    .map(({ kind, unit = '', machineId = '', minutes, line }) => {
      const instance = instanceOf(unit)
      const kill =
        instance && `fleetctl ssh ${machineId.slice(0, ID_DIGITS)} docker kill ${containerName(instance)}`
      const command = kind === 'stop' ? kill : endingOf(app)
      return {
        kind,
        minutes,
        subject: instance?.service ?? taskOf(app),
        ...(instance && { service: instance.service, machine: view.machines.get(machineId)?.name ?? '' }),
        ...(line && { line }),
        ...(command && { command }),
      }
    })
}

/** `workText` returns such as `running for 12 minutes on core-01`. It has none of the container's words. */
export function workText({ kind, minutes, machine }: WorkBody): string {
  const time =
    minutes < 120 ? counted(minutes, 'minute') : `${Math.floor(minutes / 60)} hours ${minutes % 60} min`
  return `${VERBS[kind]} for ${time}${machine ? ` on ${machine}` : ''}`
}

/** `withWork` adds to the thing that a phase waits for how long its work has run, and the last line of that. */
export function withWork(waiting: string, work: readonly WorkBody[]): string {
  const texts = work.map(one => {
    const subject = one.service === undefined || one.service === waiting ? '' : `${one.service}: `
    return `${subject}${workText(one)}${one.line === undefined ? '' : `: ${one.line}`}`
  })
  return waiting === '' || texts.length === 0 ? waiting : `${waiting} (${texts.join('; ')})`
}

function taskOf({ head }: AppState): string {
  if (head.transfer !== undefined) return `the ${head.transfer.kind}`
  return head.phase === 'removing' ? 'the deletion of its data' : 'the preparation of its home'
}

/** A rollback, a removal and the swap of a restore cannot be turned back. */
function endingOf({ name, head }: AppState): string | undefined {
  if (head.phase === 'returning' || head.phase === 'removing' || isPastReturn(head)) return undefined
  return head.good === 0 ? `fleetctl undeploy ${name}` : `fleetctl rollback ${name}`
}
