import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
import { compareVersions } from '../../release/version.ts'
import { readOrRepair } from '../../slots/grubenv.ts'
import { decodeSlotConfig } from '../../slots/slotcfg.ts'
import type { SlotName } from '../../slots/state.ts'
import { type Installed, judge, type Verdict } from '../judgement.ts'
import { noteLeft, type Slots, withLeft } from '../leaving.ts'
import { DOUBTS_MAX, type Memory, withFailed } from '../memory.ts'
import { isFailureUnsure, readBootFailure } from './failures.ts'
import type { Machine } from './machine.ts'
import type { Store } from './store.ts'

/**
 * `judgeBoot` determines and records the outcome of the last update, and which versions a person has left. It returns
 * 'none' if there is no update to judge.
 */
export async function judgeBoot(
  machine: Machine,
  store: Store,
  log: (line: string) => void,
): Promise<Verdict | 'none'> {
  const running = await machine.running()
  const slots = await readSlots(machine, running.slot)
  const memory = await store.readMemory()
  const { installed } = memory
  let verdict: Verdict | 'none' = 'none'
  if (installed !== undefined) {
    verdict = judge(installed, { ...running, state: slots.state })
    // No restart has happened yet, so a person has marked the slot bad.
    if (verdict === 'fell-back' && (await store.needsReboot())) verdict = 'passed-over'
    await conclude(verdict, installed, memory, { machine, store, log })
  }
  // The tries of a boot that is not confirmed yet say nothing about a person's choice.
  if (!running.isComplete) return verdict
  const judged = await store.readMemory()
  const noted = noteLeft(judged, slots, new Date().toISOString())
  if (noted === judged) return verdict
  for (const { version } of noted.failed.filter(one => !judged.failed.includes(one)))
    log(`version ${version} was left by hand, and is not taken again`)
  await store.saveMemory(noted)
  return verdict
}

/** `readSlots` reads the slot state and each slot's version from the boot partition. */
export async function readSlots(machine: Machine, running: SlotName): Promise<Slots> {
  return await machine.withEsp('ro', async esp => ({
    state: readOrRepair(await esp.readEnvironment(), running).state,
    versions: { a: await versionIn(esp.folder, 'a'), b: await versionIn(esp.folder, 'b') },
  }))
}

async function versionIn(esp: string, slot: SlotName): Promise<string | undefined> {
  try {
    return decodeSlotConfig(await readFile(join(esp, slot, 'slot.cfg'), 'utf8'), 'slot.cfg').version
  } catch (error) {
    if (describeFailure(error) === undefined) throw error
    return undefined // The slot is empty, or half written.
  }
}

async function conclude(
  verdict: Verdict,
  installed: Installed,
  memory: Memory,
  { machine, store, log }: { machine: Machine; store: Store; log: (line: string) => void },
): Promise<void> {
  const { version } = installed
  const at = new Date().toISOString()
  // Other machines may wait for this outcome, and the timer's first check is up to 17 minutes away.
  if (verdict === 'good' || verdict === 'fell-back') await store.setAwaitsTurn(true)
  if (verdict === 'good') {
    log(`version ${version} is good`)
    const rollbackIndex = Math.max(memory.rollbackIndex, installed.rollbackIndex)
    const isUp = installed.previous !== undefined && compareVersions(installed.previous, version) < 0
    const previous = isUp ? installed.previous : undefined
    await store.saveOutcome({ outcome: 'good', version, at, previous: installed.previous })
    await store.saveMemory({ ...memory, rollbackIndex, installed: undefined, previous })
  } else if (verdict === 'fell-back') {
    const reason = (await readBootFailure(machine, version)) ?? 'it did not reach userspace'
    const doubts = (installed.doubts ?? 0) + 1
    const willRetry = doubts < DOUBTS_MAX && (await isFailureUnsure(machine, installed))
    log(
      `version ${version} failed to boot, and is ${willRetry ? 'tried again later' : 'not installed again'}: ${reason}`,
    )
    await store.saveOutcome({ outcome: 'fell-back', version, reason, at, ...(willRetry && { willRetry }) })
    await store.saveMemory(withFailed(memory, { version, at, reason, ...(willRetry && { doubts }) }))
  } else if (verdict === 'unfinished') {
    await store.setNeedReboot(undefined)
    log(`the installation of version ${version} was interrupted`)
    await store.saveMemory({ ...memory, installed: undefined })
  } else if (verdict === 'passed-over') {
    await store.setNeedReboot(undefined)
    const why = `version ${version} is in slot ${installed.slot}; the other slot was chosen by hand`
    log(why)
    await store.saveMemory({ ...withLeft(memory, version, 'went-back', at), installed: undefined })
    await store.setCancelled({ version, why })
  }
}
