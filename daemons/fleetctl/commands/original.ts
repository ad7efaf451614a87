import { shortId } from '#lib/fleet/model.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import type { Client } from '../client.ts'
import type { Context } from '../command.ts'
import { Failure } from '../io.ts'
import { type Look, lookAtGlobal, lookAtState } from '../looks.ts'
import { type Late, type Patience, waitAll } from '../waits.ts'
import { isGlobal } from './listing.ts'
import { runThere } from './there.ts'

/*
 * Restarts units on machines that run the original daemon, which does not support restart demands.
 */

/**
 * `stopAndStart` stops units everywhere and starts them again. It waits for the stop even if the caller waits for
 * nothing else, because a daemon that did not poll in between would see no change.
 *
 * @returns the units that did not stop; they are set to run all the same
 */
export async function stopAndStart(patience: Patience, units: readonly UnitBody[]): Promise<Late[]> {
  const { client } = patience
  const byName = new Map(
    units.map(unit => [unit.name, { isGlobal: isGlobal(unit), ranOn: new Set<string>() }]),
  )
  for (const name of byName.keys()) await client.put({ name, desiredState: 'loaded' })
  try {
    return await waitAll(patience, [...byName.keys()], async (view, name, waitedMs): Promise<Look> => {
      const unit = byName.get(name)!
      const check = unit.isGlobal
        ? await lookAtGlobal(view, name, 'loaded', { waitedMs, ranOn: unit.ranOn })
        : await lookAtState(view, name, 'loaded')
      return check.kind === 'done' ? { kind: 'done', line: '' } : check
    })
  } finally {
    for (const name of byName.keys()) await client.put({ name, desiredState: 'launched' })
  }
}

/** `restartThere` restarts a global unit on one machine by SSH, since the registry applies to all machines. */
export async function restartThere(
  context: Context,
  client: Client,
  name: string,
  machineId: string,
): Promise<void> {
  const status = await runThere(context, client, machineId, ['sudo', 'systemctl', 'restart', name])
  if (status === 0) return
  throw new Failure(
    `Unit ${name} was not restarted on machine ${shortId(machineId)}...: its fleetd cannot restart it alone, and SSH exited with status ${status}`,
  )
}
