import { readOrRepair } from '../../slots/grubenv.ts'
import { type Installed, judge, type Verdict } from '../judgement.ts'
import { type Memory, withFailed } from '../memory.ts'
import { readBootFailure } from './failures.ts'
import type { Machine } from './machine.ts'
import type { Store } from './store.ts'

/** `judgeBoot` determines and records the outcome of the last update. It returns 'none' if there is none to judge. */
export async function judgeBoot(
  machine: Machine,
  store: Store,
  log: (line: string) => void,
): Promise<Verdict | 'none'> {
  const memory = await store.readMemory()
  const { installed } = memory
  if (installed === undefined) return 'none'
  const running = await machine.running()
  const block = await machine.withEsp('ro', esp => esp.readEnvironment())
  const { state } = readOrRepair(block, running.slot)
  const verdict = judge(installed, { ...running, state })
  await conclude(verdict, installed, memory, { machine, store, log })
  return verdict
}

async function conclude(
  verdict: Verdict,
  installed: Installed,
  memory: Memory,
  { machine, store, log }: { machine: Machine; store: Store; log: (line: string) => void },
): Promise<void> {
  const { version } = installed
  const at = new Date().toISOString()
  if (verdict === 'good') {
    log(`version ${version} is good`)
    const rollbackIndex = Math.max(memory.rollbackIndex, installed.rollbackIndex)
    await store.saveOutcome({ outcome: 'good', version, at, previous: installed.previous })
    await store.saveMemory({ ...memory, rollbackIndex, installed: undefined })
  } else if (verdict === 'fell-back') {
    const reason = (await readBootFailure(machine, version)) ?? 'it did not reach userspace'
    log(`version ${version} was given up, and is not taken again: ${reason}`)
    await store.saveOutcome({ outcome: 'fell-back', version, reason, at })
    await store.saveMemory(withFailed(memory, { version, at, reason }))
  } else if (verdict === 'unfinished') {
    log(`version ${version} was not installed to the end`)
    await store.saveMemory({ ...memory, installed: undefined })
  } else if (verdict === 'passed-over') {
    log(`version ${version} is in slot ${installed.slot}; somebody chose the other one`)
    await store.saveMemory({ ...memory, installed: undefined })
  }
}
