import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { describeStep, nextStep, type Step } from '../etcd.ts'
import { DATA_SIZE, heartbeatScript, membershipScript, settingsScript } from '../scripts/members.ts'
import { installed, type Machine } from '../settings.ts'
import { nodesOf, type Surveyed, speakerOf } from '../survey.ts'
import { survey } from './machines.ts'
import { type PollResult, type Session, until, watchProgress } from './session.ts'
import { ifUnreachable } from './ssh.ts'

/** A step may be refused for so long, unless a learner is copying data meanwhile. */
const STEP_MS_MAX = 600_000
/** Three members come and one goes, and each change is told to every machine. */
const STEPS_PER_MACHINE_MAX = 12

/** `stepFor` returns the next change of etcd's members for a cluster as it was surveyed. */
export function stepFor({ folder }: Session, cluster: readonly Surveyed[], leaving?: string): Step {
  const etcdHost = speakerOf(cluster, leaving)
  if (etcdHost === undefined) return { kind: 'wait', why: 'etcd has no majority' }
  return nextStep({
    members: etcdHost.seen.members,
    nodes: nodesOf(cluster),
    leaving,
    token: folder.settings.id,
  })
}

/** `settleMembers` reconciles etcd's members with the folder, a step at a time. It returns the last survey. */
export async function settleMembers(session: Session, leaving?: string): Promise<Surveyed[]> {
  const machines = installed(session.folder.settings)
  let cluster: Surveyed[] = []
  let asked = machines
  const attempt = async (): Promise<PollResult<Step>> => {
    const fresh = await survey(session, asked)
    cluster = machines.map(machine => [...fresh, ...cluster].find(one => one.machine === machine)!)
    const step = stepFor(session, cluster, leaving)
    // Each survey of a dead machine would cost half a minute, and a change of settings concerns one machine.
    const isLocal = (machine: Machine) => step.kind !== 'set' || step.node.name === machine.name
    asked = cluster.flatMap(({ machine, seen }) =>
      (seen || step.kind === 'wait') && isLocal(machine) ? machine : [],
    )
    if (step.kind === 'wait') return step
    if (step.kind === 'done') return { value: step }
    const machine =
      step.kind === 'set'
        ? machines.find(({ name }) => name === step.node.name)!
        : speakerOf(cluster, leavingOf(step))!.machine
    const shell = await session.reach.machine(machine)
    // etcd refuses a change for 5 s after the last one, and a promotion until the learner has caught up.
    const refusal = printable(
      await shell.run(step.kind === 'set' ? settingsScript(step) : membershipScript(step)),
    ).trim()
    if (refusal !== '') return { why: `${describeStep(step)}: ${refusal}`, isWorking: await isCopying(step) }
    await keepUnits(step)
    if (step.kind !== 'set' || step.restarts) session.progress.note(`etcd: ${describeStep(step)}`)
    return { value: step }
  }
  const keepUnits = async (step: Exclude<Step, { kind: 'done' | 'wait' }>) => {
    const name = step.kind === 'set' ? step.restarts && step.node.name : step.kind === 'remove' && step.name
    const stopped = cluster.find(({ machine }) => machine.name === name && name !== leaving)
    const speaker = speakerOf(
      cluster.filter(one => one !== stopped),
      leaving,
    )
    if (stopped?.seen === undefined || speaker === undefined) return
    const shell = await session.reach.machine(speaker.machine)
    const refusal = printable(await shell.run(heartbeatScript(stopped.machine))).trim()
    if (refusal !== '')
      session.progress.note(
        `The units of ${name} may restart, as its heartbeat was not prolonged: ${refusal}`,
      )
  }
  const isNew = watchProgress()
  const isCopying = async (step: Step) => {
    if (step.kind !== 'promote') return false
    const learner = await session.reach.machine(machines.find(({ name }) => name === step.name)!)
    return isNew(await learner.run(DATA_SIZE).catch(ifUnreachable('')))
  }
  const leavingOf = (step: Step) => (step.kind === 'remove' ? step.name : leaving)
  const late = (why: string) =>
    new UserError(
      `etcd's members do not change: ${why}`,
      'see `orlop cluster ssh NAME journalctl -u etcd`, and type the command again',
    )
  for (let left = STEPS_PER_MACHINE_MAX * machines.length; left > 0; left--)
    if ((await until(session, STEP_MS_MAX, attempt, late)).kind === 'done') return cluster
  throw late('a step is repeated without effect')
}
