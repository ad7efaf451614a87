import { randomUUID } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'

/** `MARK` is the variable by which the processes of a program are known, whatever group or session they went to. */
export const MARK = 'ORLOP_TEST_PROGRAM'
/** While one is looked for, another may be started by one that is about to end. */
const ROUNDS_MAX = 5

/** `marked` gives the environment of a program, and the name by which `endMarked` finds all that comes from it. */
export function marked(env: Record<string, string | undefined>): {
  env: Record<string, string | undefined>
  name: string
} {
  const name = randomUUID()
  // A runner that is itself under test keeps the name that it was given.
  return { env: { ...env, [MARK]: `${env[MARK] ?? ''}/${name}` }, name }
}

/** `endMarked` kills what a program has left: daemons and terminals are in sessions of their own. */
export function endMarked(name: string): void {
  const ended = new Set<string>()
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const left = readdirSync('/proc').filter(
      entry => /^\d+$/.test(entry) && !ended.has(entry) && isMarked(entry, name),
    )
    if (left.length === 0) return
    for (const pid of left) {
      ended.add(pid)
      kill(Number(pid))
    }
  }
}

function isMarked(pid: string, name: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'latin1')
      .split('\0')
      .some(entry => entry.startsWith(`${MARK}=`) && entry.includes(name))
  } catch {
    // It is gone, or another user's.
    return false
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // It has ended by itself.
  }
}
