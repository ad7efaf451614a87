// Kexec, prove, install, restart. No disk is written before every server has passed the proof, and no server is erased
// before the last one has started from its disk.

import { join } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { POLICY_FILE, policyText } from '#lib/firewall/policy.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import { bootOrder } from '../boot-order.ts'
import { hasSystem } from '../disks.ts'
import type { Facts } from '../facts.ts'
import { policyOf } from '../firewall.ts'
import { findLogins } from '../logins.ts'
import { disksAgain, isRescue, type Planned } from '../plan.ts'
import {
  callScript,
  hearScript,
  LISTEN,
  surroundingProblems,
  surroundingsScript,
  unreachablePairs,
} from '../proof.ts'
import { workPlaceOf } from '../refusals.ts'
import { readSections } from '../script.ts'
import {
  adoptScript,
  bootEntryScript,
  bootOrderScript,
  eraseScript,
  type Job,
  MAKE_JOB_FOLDER,
  RESTART,
  rehearseScript,
} from '../scripts/install.ts'
import { clearScript, GO_BACK, kexecScript, loadScript, ownFiles, PUT_OFF } from '../scripts/jump.ts'
import { JOB_FOLDER, kexecFolderIn, WORK_PLACE } from '../scripts/places.ts'
import { MACHINE_ID, type Machine } from '../settings.ts'
import { loginUserData } from '../user-data.ts'
import { RESTART_MS_MAX, untilOrlop } from './look.ts'
import { kitFolder } from './releases.ts'
import { refuse, type Session, shown, sideBySide } from './session.ts'
import { type Shell, Unreachable } from './shell.ts'
import { ifUnreachable } from './ssh.ts'
import { send } from './transfer.ts'

/** `Target` is a server with the login by which it was found. */
export type Target = Planned & { shell: Shell }

export interface Takeover {
  /** The release for servers that still run their old systems. */
  version: string
  wayBackMinutes: number
  /** The time that a server may take to start from its disk. By default `RESTART_MS_MAX`. */
  bootWaitMs?: number | undefined
  /** Machines that run the mesh already, and must reach the new ones. */
  members: readonly Machine[]
}

/** `takeOver` brings servers from any stage to Orlop on their disks, and records their machine ids. */
export async function takeOver(
  session: Session,
  targets: readonly Target[],
  takeover: Takeover,
): Promise<void> {
  const erased = targets.filter(({ erased }) => erased.length > 0)
  const period = takeover.wayBackMinutes
  const outcome = `no disk was erased, and within ${period} minutes the servers restart into their old systems`
  const inMemory = new Map<Target, Shell>()
  const putOff = () => {
    for (const shell of inMemory.values()) shell.run(PUT_OFF).catch(() => undefined)
  }
  // A timer that cannot be put off restarts the server, which the next step then reports.
  const heartbeat = setInterval(putOff, (period * 60_000) / 4)
  try {
    const jobs = await sideBySide(erased, target => prepare(session, target, takeover, inMemory), outcome)
    const listeners = targets.filter(
      ({ machine }) => !takeover.members.some(({ name }) => name === machine.name),
    )
    if (erased.length > 0) await provePairs(session, listeners, takeover.members, outcome)
    // Only a restart shows that the firmware starts the disk. Servers whose old systems are gone already try it first.
    const hasWayBack = (target: Target) => erased.includes(target) && !target.facts.orlop?.erasing.length
    const waiting = targets.toSorted((a, b) => Number(hasWayBack(a)) - Number(hasWayBack(b)))
    for (let target = waiting.shift(); target !== undefined; target = waiting.shift()) {
      inMemory.delete(target)
      try {
        if (erased.includes(target)) await erase(session, target, jobs[erased.indexOf(target)]!)
        await restart(session, target, takeover)
      } catch (error) {
        if (describeFailure(error) === undefined) throw error
        refuse([describeFailure(error)!], await sendBack(waiting.filter(hasWayBack), inMemory, period))
      }
    }
  } finally {
    clearInterval(heartbeat)
  }
}

/** `sendBack` restarts the servers that wait in memory, and returns what became of them. */
async function sendBack(
  spared: readonly Target[],
  inMemory: ReadonlyMap<Target, Shell>,
  wayBackMinutes: number,
): Promise<string> {
  if (spared.length === 0) return 'type the command again'
  const results = await Promise.allSettled(spared.map(target => inMemory.get(target)?.run(GO_BACK)))
  const isOne = spared.length === 1
  const when = results.some(({ status }) => status === 'rejected') ? ` within ${wayBackMinutes} minutes` : ''
  const goes = isOne ? 'restarts into its old system' : 'restart into their old systems'
  const back = spared.some(target => inMemory.has(target)) ? `, and ${goes}${when}` : ''
  const names = spared.map(({ machine }) => machine.name).join(', ')
  return `${names} ${isOne ? 'was' : 'were'} not erased${back}; type the command again`
}

/** `prepare` brings a server into memory, and has it prove all that it can prove alone. */
async function prepare(
  session: Session,
  target: Target,
  takeover: Takeover,
  inMemory: Map<Target, Shell>,
): Promise<Job> {
  const { folder, releases, progress } = session
  const { machine, stage } = target
  const { name } = machine
  const facts = stage === 'foreign' ? await bootFromMemory(session, target, takeover) : target.facts
  const shell = await session.reach.machine(machine)
  if (stage !== 'disc') {
    inMemory.set(target, shell)
    if (stage === 'memory') await shell.run(PUT_OFF).catch(() => undefined)
  }
  const disks = disksAgain(machine, facts)
  if (disks === undefined)
    throw new UserError(`${name}: Orlop does not find the disks of the plan`, 'its variant may lack a driver')
  const job = {
    disks: disks.map(disk => disk.name),
    files: filesOf(session, target),
    userData: loginUserData(name, folder.logins),
  }
  const installer = join(releases.path, kitFolder(facts.orlop!.version))
  await shell.run(MAKE_JOB_FOLDER)
  const transfers = ['install.zst', 'tools.tar'].map(file => ({
    there: `${JOB_FOLDER}/${file}`,
    here: [join(installer, file)],
  }))
  await send(shell, transfers, `${name}: sending the installation`, progress)
  await shown(session, `${name}: proving disk, names and time`, async () => {
    await shell.run(rehearseScript(job))
    const sections = readSections(await shell.run(surroundingsScript(Date.now())))
    const problems = surroundingProblems(name, sections, Date.now())
    if (problems.length > 0) throw new UserError(problems.join('; '))
  })
  return job
}

/** `filesOf` adds the firewall's policy to a machine's own files, so that its first boot has it. */
function filesOf({ folder: { settings } }: Session, target: Target): Record<string, string> {
  const policy = policyOf(settings)
  return { ...(policy.closed && { [POLICY_FILE]: policyText(policy) }), ...ownFiles(target, settings.id) }
}

async function bootFromMemory(
  session: Session,
  target: Target,
  { version, wayBackMinutes }: Takeover,
): Promise<Facts> {
  const { folder, releases, progress } = session
  const { machine, shell } = target
  const { id, architecture: arch } = folder.settings
  const [release, installer] = [releaseFolder(version, arch), kitFolder(version)].map(path =>
    join(releases.path, path),
  ) as [string, string]
  const place = kexecFolderIn(workPlaceOf(target.facts) ?? WORK_PLACE)
  const transfers = [
    { there: `${place}/tools.tar`, here: [join(installer, 'tools.tar')] },
    { there: `${place}/vmlinuz`, here: [join(release, 'vmlinuz')] },
    {
      there: `${place}/initrd`,
      here: [join(installer, 'initrd.head'), join(release, 'root.img'), join(installer, 'initrd.tail')],
    },
  ]
  await shell.run(clearScript(place))
  await send(shell, transfers, `${machine.name}: sending release ${version}`, progress)
  return await shown(session, `${machine.name}: starting Orlop from memory`, async () => {
    const load = loadScript(target, { id, arch, logins: folder.logins, wayBackMinutes }, place)
    const said = await shell.run(load).catch((error: unknown) => {
      if (!(error instanceof UserError) || error instanceof Unreachable) throw error
      throw new UserError(
        error.message,
        "if kexec is not allowed, start the provider's rescue system, or the disc of `orlop cluster iso`",
      )
    })
    const [hostKey] = findLogins(said)
    if (hostKey === undefined) throw new UserError(`${machine.name} has shown no host key`)
    await folder.setHostKey(machine.name, hostKey.key)
    await shell.run(kexecScript(place)).catch(ifUnreachable(''))
    await shell.hangUp()
    const advice = `check machines/${machine.name}/; if the old system does not come back, its kernel hangs: press the provider's reset button`
    // The wait ends before the old system is back, whose sshd would count each attempt against this computer.
    return await untilOrlop(session, machine, {
      before: target.facts,
      isOnDisk: false,
      limitMs: wayBackMinutes * 60_000,
      advice,
    })
  })
}

/** `provePairs` takes three rounds, however many servers there are. */
async function provePairs(
  session: Session,
  listeners: readonly Target[],
  members: readonly Machine[],
  outcome: string,
): Promise<void> {
  const { id } = session.folder.settings
  const fresh = listeners.map(({ machine }) => machine)
  const all = [...fresh, ...members]
  if (all.length < 2) return
  const on = async (machine: Machine, ...call: Parameters<Shell['run']>) =>
    (await session.reach.machine(machine)).run(...call)
  await shown(session, 'Proving that the machines reach one another', async () => {
    await sideBySide(fresh, machine => on(machine, LISTEN), outcome)
    await sideBySide(
      all,
      machine =>
        on(
          machine,
          callScript(
            machine,
            fresh.filter(other => other !== machine),
            id,
          ),
        ),
      outcome,
    )
    const heard = await sideBySide(
      fresh,
      async machine => [machine.name, await on(machine, hearScript(all.length - 1))] as const,
      outcome,
    )
    refuse(unreachablePairs(all, new Map(heard), id), outcome)
  })
}

async function erase(session: Session, { machine }: Target, job: Job): Promise<void> {
  const shell = await session.reach.machine(machine)
  // The old system is gone by now, so giving up on a slow disk would help nobody.
  await shown(session, `${machine.name}: installing on ${job.disks[0]}`, () =>
    shell.run(eraseScript(job, session.folder.settings.id), { timeoutMs: Infinity }),
  )
}

async function restart(session: Session, target: Target, { bootWaitMs }: Takeover): Promise<void> {
  const { folder, reach, progress } = session
  const { machine, stage } = target
  const shell = await reach.machine(machine)
  let { facts } = target
  if (stage === 'spare') await shell.run(adoptScript(filesOf(session, target)))
  else if (stage !== 'installed') {
    if (facts.isUefi) await addBootEntry(session, machine, shell)
    await shell.run(RESTART).catch(ifUnreachable(''))
    await shell.hangUp()
    const step = stepOfUser(target)
    if (step !== undefined) progress.note(`${machine.name} has Orlop on its disk. Now ${step}.`)
    const usualAdvice =
      'look at its console at the provider, and set it to boot from its disk; see docs/providers.md'
    const advice = step ?? usualAdvice
    const wanted = { before: facts, isOnDisk: true, limitMs: bootWaitMs ?? RESTART_MS_MAX, advice }
    facts = await shown(session, `${machine.name}: starting from its disk`, () =>
      untilOrlop(session, machine, wanted),
    )
  }
  const { machineId } = facts
  if (!MACHINE_ID.test(machineId)) throw new UserError(`${machine.name} has no machine id`)
  const machines = folder.settings.machines.map(one =>
    one.name === machine.name ? { ...one, machineId } : one,
  )
  await folder.setSettings({ ...folder.settings, machines })
}

/** `stepOfUser` says what only the user can do, so that a server starts its disk and not the system that it was found in. */
function stepOfUser({ machine, stage, facts }: Target): string | undefined {
  if (stage === 'disc') return 'take out the disc, so that it starts from its disk'
  const own = disksAgain(machine, facts) ?? []
  const others = facts.disks.filter(disk => !own.includes(disk))
  const mayBeRescued =
    stage === 'foreign'
      ? isRescue(facts) || others.some(({ mounts }) => mounts.includes('/'))
      : others.some(hasSystem)
  const stick = others.some(({ isRemovable }) => isRemovable)
    ? ', or take out the stick that has started it'
    : ''
  return mayBeRescued
    ? `end the rescue mode at the provider, if it lasts beyond a restart${stick}`
    : undefined
}

/** Most firmware finds the disk without an entry, so a failure here is only told. */
async function addBootEntry({ folder, progress }: Session, { name }: Machine, shell: Shell): Promise<void> {
  try {
    const [esp = '', partitions = '', ...listing] = (
      await shell.run(bootEntryScript(folder.settings.architecture))
    ).split('\n')
    const order = bootOrder(listing.join('\n'), esp, partitions.split(' '))
    if (order === undefined) throw new UserError(`${name}: the firmware has not stored the boot entry`)
    await shell.run(bootOrderScript(order))
  } catch (error) {
    if (!(error instanceof UserError) || error instanceof Unreachable) throw error
    progress.note(`${error.message}. If it does not start, choose its disk in the firmware's menu.`)
  }
}
