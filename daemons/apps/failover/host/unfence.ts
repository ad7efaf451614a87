import { mkdir, writeFile } from 'node:fs/promises'
import { FAILOVER_FOLDER, FENCE_FOLDER, fenceFile } from '#lib/apps/failover/files.ts'
import { isAppName } from '#lib/apps/names.ts'
import { errorCode } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'

/** `unfence` overrules the fence, and returns the status of the process. It needs no appd, which may be the fault. */
export async function unfence(app: string, say: (line: string) => void, root: string): Promise<number> {
  try {
    if (!isAppName(app) || !(await isThere(`${root}${FAILOVER_FOLDER}/home.${app}.json`))) {
      say(
        `this machine does not fence ${JSON.stringify(app)}; run this on the home of an app that fails over`,
      )
      return 1
    }
    await mkdir(root + FENCE_FOLDER, { recursive: true, mode: 0o700 })
    await writeFile(root + fenceFile(app, 'overruled'), '')
  } catch (error) {
    if (errorCode(error) !== 'EACCES') throw error
    say(`only root can do that; run sudo appctl unfence ${app}`)
    return 1
  }
  say(`${app} runs without a lease, until etcd or its backup machine answers, or this machine restarts`)
  return 0
}
