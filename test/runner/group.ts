import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { constants, setPriority } from 'node:os'
import type { Readable } from 'node:stream'
import { endMarked, marked } from './leftovers.ts'

/** A program under way, in a process group of its own. */
export type Program = ChildProcessByStdio<null, Readable, Readable>

/** `Start` says how a program is started. */
export interface Start {
  /** A program and its arguments. */
  command: [string, ...string[]]
  cwd: string
  env: Record<string, string | undefined>
  /** Takes only what others leave of the processors. */
  yields?: boolean
}

/** `End` says how a program ended. */
export interface End {
  code: number | null
  signal: string | null
  timedOut: boolean
  /** It could not be started. */
  error?: Error
}

/** For a program that was told to end to clean up. */
const GRACE_MS = 5_000

/** Programs under way, each with the name of its mark. */
const running = new Map<Program, string>()

/** Starts a program whose output is read. */
export function startProgram({ command, cwd, env, yields = false }: Start): Program {
  const [file, ...words] = command
  const mark = marked(env)
  const program = spawn(file, words, {
    cwd,
    env: mark.env,
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  running.set(program, mark.name)
  if (yields && program.pid !== undefined) giveWay(program.pid)
  return program
}

/** Of a process and all that it will start. Where sessions share processors as such, theirs is what counts (sched(7)). */
function giveWay(pid: number): void {
  setPriority(pid, constants.priority.PRIORITY_LOW)
  try {
    writeFileSync(`/proc/${pid}/autogroup`, String(constants.priority.PRIORITY_LOW))
  } catch {
    // A kernel without such groups.
  }
}

/**
 * Waits for the program itself; nothing that it started is left when this resolves, however it ended.
 *
 * @param onTimeout called before it is told to end for being late
 */
export async function waitForEnd(program: Program, timeoutMs: number, onTimeout?: () => void): Promise<End> {
  let timedOut = false
  let hard: NodeJS.Timeout | undefined
  const timer = setTimeout(() => {
    timedOut = true
    onTimeout?.()
    signalGroup(program, 'SIGTERM')
    hard = setTimeout(() => signalGroup(program, 'SIGKILL'), GRACE_MS)
  }, timeoutMs)
  try {
    return await new Promise<End>(resolve => {
      program.on('error', error => resolve({ code: null, signal: null, timedOut, error }))
      program.on('exit', (code, signal) => resolve({ code, signal, timedOut }))
    })
  } finally {
    clearTimeout(timer)
    clearTimeout(hard)
    endWhole(program)
  }
}

/** Ends every program under way and whatever it started, for a runner that is told to stop. */
export async function endAll(): Promise<void> {
  const programs = [...running.keys()]
  for (const program of programs) signalGroup(program, 'SIGTERM')
  const gone = Promise.all(programs.map(program => new Promise(resolve => program.once('exit', resolve))))
  if (programs.length > 0) await Promise.race([gone, pause(GRACE_MS)])
  for (const program of programs) endWhole(program)
}

/** `endWhole` leaves nothing of a program: neither its group nor what went to a session of its own. */
function endWhole(program: Program): void {
  signalGroup(program, 'SIGKILL')
  const mark = running.get(program)
  running.delete(program)
  if (mark !== undefined) endMarked(mark)
}

/** Waits without keeping this process alive. */
export function pause(ms: number): Promise<void> {
  return new Promise(resolve => {
    setTimeout(resolve, ms).unref()
  })
}

function signalGroup(program: Program, signal: NodeJS.Signals): void {
  if (program.pid === undefined) return
  try {
    process.kill(-program.pid, signal)
  } catch {
    // The group is gone.
  }
}
