import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { ROOT } from './image.ts'

/** `Keeper` cleans up the machines in an ORLOP_HOME, unless the caller takes them over. */
export interface Keeper {
  /** Destroys them and removes the home. */
  end(): Promise<void>
  /** Leaves them alone. */
  release(): Promise<void>
}

/**
 * `keepMachines` ensures that no machine outlives this process, however it exits. A second process waits for the exit
 * and destroys the remaining machines.
 *
 * @param home the ORLOP_HOME of the machines
 */
export function keepMachines(home: string): Keeper {
  const destroy = [process.execPath, join(ROOT, 'build/cli/main.ts'), 'destroy', '--force']
  // A line on stdin releases the machines. EOF without a line means that this process died or wants them destroyed.
  const keeper = spawn('/bin/sh', ['-c', 'read -r line || "$@"', 'sh', ...destroy], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
    env: { ...process.env, ORLOP_HOME: home },
  })
  return {
    async end() {
      keeper.stdin.end()
      await once(keeper, 'exit')
      await rm(home, { recursive: true, force: true })
    },
    async release() {
      keeper.stdin.end('released\n')
      await once(keeper, 'exit')
    },
  }
}
