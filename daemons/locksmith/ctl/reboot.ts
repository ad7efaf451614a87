import { UserError } from '#lib/errors.ts'
import { attempt, DRAIN_LOOK_MS, Drain, readServed } from '../core/apps.ts'
import type { Need } from '../core/holding.ts'
import type { RebootLock } from '../core/lock.ts'
import { isSameStore, type StoreSettings } from '../core/locksmith-flags.ts'
import { isHolder, LockError } from '../core/semaphore.ts'
import type { Io } from './io.ts'

export interface Reboot {
  lock: RebootLock
  settings: StoreSettings
  id: string
  need: Need | undefined
  /** Whether instances move to other machines first. */
  drains: boolean
}

/** `lockAndReboot` takes the lock, drains the machine and restarts it. No other program may change its lock meanwhile. */
export async function lockAndReboot(io: Io, { lock, settings, id, need, drains }: Reboot): Promise<void> {
  const { machine, draining } = io
  const [before, boot, at] = [await machine.holding(), await machine.boot(), io.now()]
  if (before?.store !== undefined && !isSameStore(before.store, settings))
    throw new UserError('this machine still has another reboot lock', 'locksmithd is about to free it')
  // An earlier restart whose outcome is still unknown must be judged after this one.
  const isOpen = before !== undefined && before.boot !== boot && need === undefined
  const judged = isOpen ? before : { need, outcomeBefore: (await machine.outcome())?.at ?? '' }
  const { outcomeBefore } = judged
  // Read first: a record that names a wrong endpoint could never be cleared, and would block every later restart.
  const isHeld = isHolder(await lock.read(), id)
  const served = draining && (await readServed(draining.apps))
  const holding = {
    boot,
    at,
    isByHand: true,
    need: judged.need,
    outcomeBefore,
    store: settings,
    ...(served && { served }),
  }
  await machine.setHolding(holding)
  try {
    if (!isHeld) await lock.lock(id, at)
  } catch (error) {
    // After any other error the write may have succeeded unconfirmed, so the record must stay.
    if (error instanceof LockError) await machine.setHolding(before)
    throw error
  }
  const hasApps = draining !== undefined && (await draining.apps.areDeployed())
  try {
    if (hasApps) {
      await leave(draining, drains, line => io.err(`${line}\n`))
      // locksmithd frees the lock of an old record, since this program may have been killed.
      await machine.setHolding({ ...holding, at: io.now() })
    }
    await machine.reboot()
  } catch (error) {
    if (hasApps) await attempt(() => draining.apps.stay())
    await lock.unlock(id)
    await machine.setHolding(undefined)
    throw error
  }
}

async function leave(
  { apps, clock }: NonNullable<Io['draining']>,
  drains: boolean,
  say: (line: string) => void,
): Promise<void> {
  const drain = new Drain(apps, () => clock.now())
  for (let said = '', isOver = !drains; !isOver;) {
    const status = await drain.look()
    if (status.line !== said) say(status.line)
    said = status.line
    isOver = status.isOver
    if (!isOver) await clock.sleep(DRAIN_LOOK_MS)
  }
  say('stopping the proxy')
  const failure = await attempt(() => apps.leave())
  if (failure !== undefined) say(`${failure}; the restart does not wait for it`)
}
