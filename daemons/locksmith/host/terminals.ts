import { constants } from 'node:fs'
import { open, readFile, stat } from 'node:fs/promises'
import { terminalOf } from '../core/terminal.ts'
import { findSessions } from './bus.ts'

const DEVICES = '/dev'
const SESSIONS = '/sys/fs/cgroup/user.slice'
/** An automatic console login reads no input after this time. */
const LOGIN_MS_MAX = 60_000
const WIDTH = 79
/** Terminals are opened non-blocking, because one with stopped output would block the daemon. */
const OPEN_FLAGS = constants.O_WRONLY | constants.O_NOCTTY | constants.O_NONBLOCK

/**
 * Devices of the terminals on which people are logged in. There is no utmp in this system, and logind does not know the
 * terminal of an SSH login, so `findTerminals` inspects the processes of each session.
 *
 * @param find returns the sessions; from logind, except in tests
 */
export async function findTerminals(
  env: NodeJS.ProcessEnv,
  find = findSessions,
  folder = SESSIONS,
): Promise<string[]> {
  const found = new Set<string>()
  for (const { uid, scope, sinceMs } of await find(env)) {
    const processes = await readOrNothing(`${folder}/user-${uid}.slice/${scope}/cgroup.procs`)
    for (const pid of processes.split('\n').filter(line => line !== '')) {
      const name = terminalOf(await readOrNothing(`/proc/${pid}/stat`))
      if (name !== undefined && (await isUsed(name, sinceMs))) found.add(`${DEVICES}/${name}`)
    }
  }
  return [...found]
}

/** `isUsed` checks that a person is there. A console may log in automatically at boot; an SSH login always counts. */
async function isUsed(name: string, sinceMs: number): Promise<boolean> {
  if (name.startsWith('pts/')) return true
  const typed = await stat(`${DEVICES}/${name}`).then(
    ({ atimeMs }) => atimeMs,
    () => 0, // The terminal has gone.
  )
  return typed > sinceMs + LOGIN_MS_MAX
}

/** Writes a line to terminals, with a bell, as wall(1) does. Skips terminals that it cannot write to. */
export async function writeToTerminals(paths: readonly string[], line: string, now: string): Promise<void> {
  const blank = `\r${' '.repeat(WIDTH)}\r\n`
  const title = `Broadcast message from locksmithd at ${now}:`
  const text = `${blank}${title.padEnd(WIDTH)}\x07\x07\r\n${line.padEnd(WIDTH)}\r\n${blank}`
  for (const path of paths) {
    try {
      await using terminal = await open(path, OPEN_FLAGS)
      await terminal.write(text)
    } catch {
      // Its user has gone meanwhile, or has stopped the output.
    }
  }
}

/** `readOrNothing` ignores errors, because sessions and processes may end while they are read. */
async function readOrNothing(path: string): Promise<string> {
  return await readFile(path, 'utf8').catch(() => '')
}
