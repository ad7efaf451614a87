import { type ChildProcessByStdio, spawn } from 'node:child_process'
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
/** After `endAll` no wait resolves, because its caller would start the next program. */
let isEnding = false

/** Starts a program whose output is read. */
export function startProgram({ command, cwd, env }: Start): Program {
  const [file, ...words] = command
  const mark = marked(env)
  const program = spawn(file, words, {
    cwd,
    env: mark.env,
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  running.set(program, mark.name)
  return program
}

/** Waits for the program itself; nothing that it started is left when this resolves, however it ended. */
export async function waitForEnd(program: Program, timeoutMs: number): Promise<End> {
  let timedOut = false
  let hard: NodeJS.Timeout | undefined
  const timer = setTimeout(() => {
    timedOut = true
    signalGroup(program, 'SIGTERM')
    hard = setTimeout(() => signalGroup(program, 'SIGKILL'), GRACE_MS)
  }, timeoutMs)
  try {
    return await new Promise<End>(resolve => {
      program.on('error', error => resolve({ code: null, signal: null, timedOut, error }))
      program.on('exit', (code, signal) => {
        if (!isEnding) resolve({ code, signal, timedOut })
      })
    })
  } finally {
    clearTimeout(timer)
    clearTimeout(hard)
    endWhole(program)
  }
}

/** Ends every program under way and whatever it started, for a runner that is told to stop. */
export async function endAll(): Promise<void> {
  isEnding = true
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
