import { APP_LABEL } from '../../data/volumes.ts'
import type { Docker } from './docker.ts'

/** An instance is `APP.SERVICE.rN.I`, and a container of `fleetctl run` is `APP.SERVICE.run-WORD`. */
const NAME = /^\/[^.]+\.(.+)\.(r\d+\.\d+|run-\w+)$/

/** `writersOf` returns the IDs of the live containers of these services, or of all. */
export async function writersOf(
  docker: Docker,
  app: string,
  services?: readonly string[],
): Promise<string[]> {
  if (!(await docker.isRunning())) return []
  return (await docker.listContainers(`${APP_LABEL}=${app}`))
    .filter(({ State }) => !['created', 'exited', 'dead'].includes(State))
    .filter(({ Names }) => services?.includes(NAME.exec(Names[0] ?? '')?.[1] ?? '') ?? true)
    .map(({ Id }) => Id)
}
