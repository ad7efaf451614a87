// Jump, prove, install, restart. No disk is written before every server has passed the proof.

import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import { bootOrder } from '../boot-order.ts'
import type { Facts } from '../facts.ts'
import { findLogins } from '../logins.ts'
import { disksAgain, type Planned } from '../plan.ts'
import {
  callScript,
  hearScript,
  LISTEN,
  surroundingProblems,
  surroundingsScript,
  unreachablePairs,
} from '../proof.ts'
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
import { CLEAR_JUMP, JUMP, loadScript, ownFiles, PUT_OFF } from '../scripts/jump.ts'
import { JOB_FOLDER, JUMP_FOLDER } from '../scripts/places.ts'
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
  if (erased.length > 0) {
    const period = takeover.wayBackMinutes
    const outcome = `no disk was erased, and within ${period} minutes the servers restart into their old systems`
    const inMemory = new Set<Shell>()
    const putOff = () => {
      for (const shell of inMemory) shell.run(PUT_OFF).catch(() => undefined)
    }
    // A timer that cannot be put off restarts the server, which the next step then reports.
    const heartbeat = setInterval(putOff, (period * 60_000) / 4)
    try {
      const jobs = await sideBySide(erased, target => prepare(session, target, takeover, inMemory), outcome)
      const listeners = targets.filter(
        ({ machine }) => !takeover.members.some(({ name }) => name === machine.name),
      )
      await provePairs(session, listeners, takeover.members, outcome)
      await sideBySide(jobs, ({ target, job }) => erase(session, target, job), 'type the command again')
    } finally {
      clearInterval(heartbeat)
    }
  }
  // If the first one does not start from its disk, the others still run from memory, where they can be mended.
  const first = targets.slice(
    0,
    targets.findIndex(({ stage }) => stage !== 'installed' && stage !== 'spare') + 1,
  )
  for (const group of [first, targets.slice(first.length)])
    await sideBySide(group, target => restart(session, target), 'type the command again')
}

/** `prepare` brings a server into memory, and has it prove all that it can prove alone. */
async function prepare(
  session: Session,
  target: Target,
  takeover: Takeover,
  inMemory: Set<Shell>,
): Promise<{ target: Target; job: Job }> {
  const { folder, releases, progress } = session
  const { machine, stage } = target
  const { name } = machine
  const facts = stage === 'foreign' ? await jump(session, target, takeover) : target.facts
  const shell = await session.reach.machine(machine)
  if (stage !== 'disc') {
    inMemory.add(shell)
    if (stage === 'memory') await shell.run(PUT_OFF).catch(() => undefined)
  }
  const disks = disksAgain(machine, facts)
  if (disks === undefined)
    throw new UserError(`${name}: Orlop does not find the disks of the plan`, 'its variant may lack a driver')
  const job = {
    disks: disks.map(disk => disk.name),
    files: ownFiles(target, folder.settings.id),
    userData: loginUserData(name, folder.logins),
  }
  const kit = join(releases.path, kitFolder(facts.orlop!.version))
  await shell.run(MAKE_JOB_FOLDER)
  const cargo = ['install.zst', 'tools.tar'].map(file => ({
    there: `${JOB_FOLDER}/${file}`,
    here: [join(kit, file)],
  }))
  await send(shell, cargo, `${name}: sending the installation`, progress)
  await shown(session, `${name}: proving disk, names and time`, async () => {
    await shell.run(rehearseScript(job))
    const sections = readSections(await shell.run(surroundingsScript(Date.now())))
    const problems = surroundingProblems(name, sections, Date.now())
    if (problems.length > 0) throw new UserError(problems.join('; '))
  })
  return { target, job }
}

async function jump(session: Session, target: Target, { version, wayBackMinutes }: Takeover): Promise<Facts> {
  const { folder, releases, progress } = session
  const { machine, shell } = target
  const { id, architecture: arch } = folder.settings
  const [release, kit] = [releaseFolder(version, arch), kitFolder(version)].map(path =>
    join(releases.path, path),
  ) as [string, string]
  const cargo = [
    { there: `${JUMP_FOLDER}/tools.tar`, here: [join(kit, 'tools.tar')] },
    { there: `${JUMP_FOLDER}/vmlinuz`, here: [join(release, 'vmlinuz')] },
    {
      there: `${JUMP_FOLDER}/initrd`,
      here: [join(kit, 'initrd.head'), join(release, 'root.img'), join(kit, 'initrd.tail')],
    },
  ]
  await shell.run(CLEAR_JUMP)
  await send(shell, cargo, `${machine.name}: sending release ${version}`, progress)
  return await shown(session, `${machine.name}: starting Orlop from memory`, async () => {
    const load = loadScript(target, { id, arch, logins: folder.logins, wayBackMinutes })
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
    await shell.run(JUMP).catch(ifUnreachable(''))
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

async function restart(session: Session, target: Target): Promise<void> {
  const { folder, reach } = session
  const { machine, stage } = target
  const shell = await reach.machine(machine)
  let { facts } = target
  if (stage === 'spare') await shell.run(adoptScript(ownFiles(target, folder.settings.id)))
  else if (stage !== 'installed') {
    if (facts.isUefi) await addBootEntry(session, machine, shell)
    await shell.run(RESTART).catch(ifUnreachable(''))
    await shell.hangUp()
    const advice = 'take out the disc or end the rescue mode, so that it starts from its disk'
    const wanted = { before: facts, isOnDisk: true, limitMs: RESTART_MS_MAX, advice }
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
