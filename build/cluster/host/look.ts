// The first step of `create` and `add`: finding each server, whichever system it runs now.

import { UserError } from '#lib/errors.ts'
import { inParallel } from '#lib/parallel.ts'
import { type Facts, LOOK, readFacts } from '../facts.ts'
import { WAY_AROUND } from '../refusals.ts'
import type { Machine } from '../settings.ts'
import { LOGINS_AT_ONCE_MAX } from './machines.ts'
import { type PollResult, type Session, shown, until } from './session.ts'
import { type Shell, Unreachable } from './shell.ts'
import { type Asker, ifUnreachable } from './ssh.ts'

export interface Found {
  name: string
  ssh: string
  shell: Shell
  facts: Facts
  /** The login has needed a person. */
  wasAsked: boolean
}

/** A command that was killed may have left a server restarting or installing. Real hardware tests its memory first. */
export const RESTART_MS_MAX = 1_200_000

/** Each login as the old system's user may fail, and sshd and fail2ban count those. */
const OLD_LOGIN_PAUSE_MS = 60_000

/** `lookAtAll` probes the servers. It returns the facts of those that let the user in, and a line for each other one. */
export async function lookAtAll(
  session: Session,
  named: readonly { name: string; ssh: string }[],
  restartMs = RESTART_MS_MAX,
): Promise<{ found: Found[]; refusals: string[] }> {
  const results = new Map<string, Found | Unreachable>()
  const attempt = async (server: { name: string; ssh: string }, asker?: Asker): Promise<void> => {
    const result = await probeServer(session, server, restartMs, asker).catch((error: unknown) => {
      if (error instanceof Unreachable) return error
      throw error
    })
    results.set(server.name, result)
  }
  await shown(session, 'Looking at the servers', () => inParallel(named, attempt, LOGINS_AT_ONCE_MAX))
  // Questions about host keys and passwords come one at a time, and not under a line of progress.
  for (const server of named) {
    const result = results.get(server.name)
    if (session.asker !== undefined && result instanceof Unreachable && result.isRefused)
      await attempt(server, session.asker)
  }
  const refusals = named.flatMap(({ name, ssh }) => {
    const result = results.get(name)
    // Refusals of the account and of sudo bring their own way out.
    const hint =
      result instanceof Unreachable && result.kind !== 'sudo' && result.kind !== 'account'
        ? `; try \`ssh ${ssh}\``
        : ''
    return result instanceof Unreachable ? `${name} (${ssh}): ${result.reason.replace(/\.$/, '')}${hint}` : []
  })
  return {
    found: named.flatMap(
      ({ name }) => [results.get(name)!].filter(one => !(one instanceof Unreachable)) as Found[],
    ),
    refusals,
  }
}

async function probeServer(
  session: Session,
  { name, ssh }: { name: string; ssh: string },
  restartMs: number,
  asker?: Asker,
): Promise<Found> {
  const { folder, reach } = session
  const known = folder.hasHostKey(name) ? folder.settings.machines.find(one => one.name === name) : undefined
  let isTold = false
  const poll = async (): Promise<PollResult<Found>> => {
    const own = known && (await factsOf(session, known))
    const isOrlop = own !== undefined && !(own instanceof Unreachable) && own.facts.orlop !== undefined
    const result = isOrlop ? own : await asUser()
    if (!(result instanceof Unreachable) && !result.facts.isBusy)
      return { value: { name, ssh, ...result, wasAsked: asker !== undefined } }
    const isFinal =
      known === undefined ||
      known.machineId !== undefined ||
      (own instanceof Unreachable && own.isRefused && result instanceof Unreachable && result.isRefused)
    if (result instanceof Unreachable && isFinal) throw result
    if (!(result instanceof Unreachable)) await result.shell.hangUp()
    if (!isTold) session.progress.note(`${name} is restarting or installing; waiting for it.`)
    isTold = true
    if (result instanceof Unreachable) return { why: result.reason }
    return { why: 'it is still shutting down or installing', isWorking: true }
  }
  const asUser = async () => {
    try {
      const shell = await reach.server(name, ssh, asker)
      return { shell, facts: readFacts(await shell.run(LOOK)) }
    } catch (error) {
      if (error instanceof Unreachable) return error
      throw error
    }
  }
  return await until(session, restartMs, poll, why => new Unreachable(name, why))
}

/** `factsOf` probes a server as Orlop's user, with the host key of the folder. */
async function factsOf(
  { reach }: Session,
  machine: Machine,
): Promise<{ shell: Shell; facts: Facts } | Unreachable> {
  const shell = await reach.machine(machine)
  try {
    return { shell, facts: readFacts(await shell.run(LOOK)) }
  } catch (error) {
    if (!(error instanceof Unreachable)) throw error
    await shell.hangUp()
    return error
  }
}

/** `untilOrlop` waits until a server runs this cluster's Orlop in another boot than `before`, from memory or its disk. */
export async function untilOrlop(
  session: Session,
  machine: Machine,
  wanted: { before: Facts; isOnDisk: boolean; limitMs: number; advice: string },
): Promise<Facts> {
  let nextLoginAt = performance.now() + OLD_LOGIN_PAUSE_MS
  const poll = async (): Promise<PollResult<Facts>> => {
    const result = await factsOf(session, machine)
    const isStranger = result instanceof Unreachable ? result.isRefused : result.facts.orlop === undefined
    if (isStranger && !wanted.isOnDisk && performance.now() >= nextLoginAt) {
      nextLoginAt = performance.now() + OLD_LOGIN_PAUSE_MS
      await needNoOldSystem(session, machine, wanted.before)
    }
    if (result instanceof Unreachable) return { why: result.reason }
    const { orlop, bootId } = result.facts
    const isOwn = orlop?.identity?.id === session.folder.settings.id && orlop.identity.name === machine.name
    if (isOwn && orlop.isOnDisk === wanted.isOnDisk && bootId !== wanted.before.bootId)
      return { value: result.facts }
    await result.shell.hangUp()
    return { why: `it runs ${result.facts.system}` }
  }
  const where = wanted.isOnDisk ? 'from its disk' : 'from memory'
  const late = (why: string) =>
    new UserError(`${machine.name} has not come up ${where} (${why})`, wanted.advice)
  return await until(session, wanted.limitMs, poll, late)
}

/** `needNoOldSystem` ends the wait for Orlop in memory if the server has started its old system instead. */
async function needNoOldSystem({ reach }: Session, { name, ssh }: Machine, before: Facts): Promise<void> {
  const shell = await reach.server(name, ssh).catch(ifUnreachable(undefined))
  const said = await shell?.run(LOOK).catch(ifUnreachable(undefined))
  await shell?.hangUp()
  if (said === undefined) return
  const { orlop, bootId, system } = readFacts(said)
  if (orlop === undefined && bootId !== before.bootId)
    throw new UserError(
      `${name} has not come up from memory (it has restarted into ${system})`,
      `its kexec does not work, or Orlop did not reach the network; check machines/${name}/, or ${WAY_AROUND}`,
    )
}
