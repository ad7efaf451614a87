import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { MARK } from '../../runner/leftovers.ts'
import { ROOT } from './image.ts'

/**
 * The keeper reads its order from stdin, and gets none if the test has died. Every `orlop` command, `destroy` too, deletes
 * a dead process's folders in the cache's partial/. So the keeper first gives such a home its own PID.
 */
const SCRIPT = `read -r order
case $order:$ORLOP_HOME in
  release:*) exit ;;
  :*/partial/*) own=$(dirname "$ORLOP_HOME")/$$-machines; mv "$ORLOP_HOME" "$own" && ORLOP_HOME=$own ;;
esac
exec "$@"`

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
  const keeper = spawn('/bin/sh', ['-c', SCRIPT, 'sh', ...destroy], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
    // The runner kills what has the mark. QEMU inherits no variables, so it would outlive a marked keeper.
    env: { ...process.env, [MARK]: undefined, ORLOP_HOME: home },
  })
  return {
    async end() {
      keeper.stdin.end('destroy\n')
      await once(keeper, 'exit')
      await rm(home, { recursive: true, force: true })
    },
    async release() {
      keeper.stdin.end('release\n')
      await once(keeper, 'exit')
    },
  }
}
