// The phase `preparing` of a restore or a move: docs/protocols/apps-backup.md, "Restore and move".

import { isFailingOver } from '../failover/lease.ts'
import type { Head, Transfer } from '../head.ts'
import type { Revision } from '../revision.ts'
import { isPastReturn, settled } from './begin.ts'
import { failing, isStalled } from './failure.ts'
import { doneWith } from './once.ts'
import { becoming, type Decision, destroying } from './steps.ts'
import type { Timers } from './timers.ts'
import { type AppState, type FleetView, unitsOf, versionOf } from './view.ts'

const NEXT_STEP = { copy: 'unpack', unpack: 'save', save: 'swap' } as const
const WORK = {
  copy: 'a backup of the data',
  unpack: 'the backup to be unpacked',
  save: 'a last backup of the data',
  swap: 'the data to take its place',
} as const

/** `transferring` decides the leader's next move while the head has a `Transfer`. */
export function transferring(app: AppState, target: Revision, view: FleetView, timers: Timers): Decision {
  const { head } = app
  const transfer = head.transfer!
  const { kind, step } = transfer
  const { task } = timers
  const isLate = isStalled(timers)
  const fail = (reason: string, machineId?: string): Decision =>
    failing(isPastReturn(head) ? { ...app, head: withoutReturn(head) } : app, view, { reason, machineId })
  const wait = (waiting: string, more: Partial<Decision> = {}): Decision =>
    isLate ? fail(`it waited too long for ${waiting}`) : { steps: [], waiting, ...more }

  if (step === 'save' || step === 'swap') {
    // A service without data may have cached what a restore takes back, so all stop for that.
    const units = unitsOf(view, app.name).filter(
      unit => kind === 'restore' || versionOf(app, unit)?.isAtHome !== false,
    )
    if (units.length > 0) return wait(`${units[0]!.service} to stop`, { steps: destroying(units) })
  }
  const machine = step === 'copy' || step === 'save' ? head.home : head.newHome
  const isUp = machine !== undefined && view.machines.has(machine.id)
  // A restore deletes nothing, and is needed most when the present data cannot be read.
  const isOptional = kind === 'restore' && step === 'save'
  const hasFailed = typeof task === 'object' && 'error' in task
  // A home that returns during a failover keeps its data for good, so no backup must seem to hold that.
  if (isOptional && (!isUp || isLate || hasFailed || isFailingOver(head)))
    return advanced(head, { ...transfer, step: 'swap' })
  if (typeof task !== 'object')
    return wait(
      `${WORK[step]} on ${machine?.name}`,
      isUp ? { task: { kind: 'transfer', home: machine } } : {},
    )
  if ('error' in task) return fail(task.error, machine?.id)
  if (step === 'swap') return becoming(arrived(head, target, task.made))
  const point = kind === 'move' ? task.point : undefined
  return advanced(head, { ...transfer, step: NEXT_STEP[step], ...(point && { point }) })
}

function advanced(head: Head, transfer: Transfer): Decision {
  return becoming({ ...head, transfer })
}

function arrived(head: Head, target: Revision, made: string[]): Head {
  const { newHome, transfer, generation = 0 } = head
  const generations = { generation: generation + 1, transferredIn: generation }
  const moved: Head = { ...settled(head), phase: 'rolling', home: newHome!, made, ...generations }
  if (transfer!.kind === 'move') return moved
  const { done: _, ...restored } = withoutReturn(moved)
  return { ...restored, ...doneWith(target, transfer!.done ?? []) }
}

/** The revision that ran may not fit data that has been replaced, so no failure goes back to it by itself. */
function withoutReturn(head: Head): Head {
  return { ...head, good: 0, before: head.good === head.target || head.good === 0 ? head.before : head.good }
}
