import type { Io } from '../io.ts'
import { endWithReader, processIo } from './process.ts'

/** `programIo` is the process, with the commands that are loaded only when they run. */
export function programIo(): Io {
  endWithReader()
  return {
    ...processIo(),
    runApps: async (command, context) => (await import('../apps/host/run.ts')).runApps(command, context),
    runDashboard: async context => (await import('../dashboard/host/run.ts')).runDashboard(context),
  }
}
