import { once } from 'node:events'
import { chmod } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { TICK_MS } from '../core/effects.ts'
import { DOOR_PORT, POLL_PORT } from '../core/types.ts'
import { readStrangers } from '../kernel/host/kernel.ts'
import { readFacts, readHandshakes } from './boot.ts'
import { controlServer } from './control.ts'
import { Door } from './door.ts'
import { SOCKET_FILE } from './files.ts'
import { Member } from './member.ts'
import { pollServer } from './poll.ts'
import { Seeds } from './seeds.ts'
import type { World } from './world.ts'

const CHECK_MS = 30_000
const HANDSHAKES_MS = 1_000

/**
 * `serve` is meshd, until the signal ends it. It leaves the kernel as it is, so that packets flow on.
 *
 * @throws UserError if it cannot start
 */
export async function serve(world: World, signal: AbortSignal): Promise<void> {
  const { root, wires, tool, log } = world
  const facts = await readFacts(world)
  const member = new Member(world, facts, signal)
  const control = controlServer(world, member)
  const door = new Door({
    log,
    secret: () => member.secret,
    onKnock: knock => member.answerKnock({ ...knock, from: wires.machineAt(knock.from) }),
  })
  const polls = pollServer(wires, {
    log,
    state: (from, after) => member.answerPoll(from, after),
    async strangers(from) {
      const isMachine = member.view.peers.some(({ address, state }) => address === from && state !== 'guest')
      return isMachine ? await readStrangers(tool) : undefined
    },
  })
  // All is bound before anything changes, so that a second meshd ends without harm to the first.
  await bound(root + SOCKET_FILE, control.listen({ path: root + SOCKET_FILE }))
  await bound(`port ${DOOR_PORT}`, door.listen(wires.listenAt(DOOR_PORT)))
  await bound(`port ${POLL_PORT}`, polls.listen(wires.listenAt(POLL_PORT)))
  await shareSocket(world)
  await member.start()
  const timers = [
    setInterval(() => member.give({ kind: 'tick' }), TICK_MS),
    setInterval(() => member.check(), CHECK_MS),
  ]
  void new Seeds(world, facts.boot.settings).follow(
    (hosts, outside) => member.give({ kind: 'seeds', hosts, outside }),
    signal,
  )
  void followHandshakes(world, member, signal)
  if (!signal.aborted) await once(signal, 'abort')
  for (const timer of timers) clearInterval(timer)
  door.close()
  await Promise.all([control.close(0), polls.close(0), member.close()])
}

async function bound(place: string, listening: Promise<unknown>): Promise<void> {
  await listening.catch(error => {
    if (errorCode(error) !== 'EADDRINUSE') throw error
    throw new UserError(`${place} is in use`, 'see whether meshd runs already: systemctl status mesh')
  })
}

/** The group fleet can run anything as root already. */
async function shareSocket({ root, tool, log }: World): Promise<void> {
  await chmod(root + SOCKET_FILE, 0o660)
  const { status, stderr } = await tool('chgrp', ['fleet', root + SOCKET_FILE])
  if (status !== 0) log(`only root can use meshctl: ${stderr}`)
}

/** An open machine routes a peer into the tunnel only after a handshake. No machine opens again once it is closed. */
async function followHandshakes({ tool }: World, member: Member, signal: AbortSignal): Promise<void> {
  while (!member.view.closed && !signal.aborted) {
    try {
      member.give({ kind: 'handshakes', handshakes: await readHandshakes(tool) })
    } catch (error) {
      // The check of the kernel logs a wg that does not run.
      if (describeFailure(error) === undefined) throw error
    }
    await pause(HANDSHAKES_MS, undefined, { signal }).catch(() => {})
  }
}
