// Backups on the machines of `AppCluster`: Debian's restic, and the real worker in a user namespace for its unit.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import type { Usage } from '#lib/apps/machines.ts'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import type { BackupTools } from '../../../daemons/apps/backup/host/context.ts'

const WORKER = join(import.meta.dirname, '../../../daemons/apps/backup/worker/main.ts')
const ROOMY: Usage = { usedBytes: 0, totalBytes: 1e12 }

/** `toolsBelow` returns the tools of a machine whose files lie below `root`. */
export function toolsBelow(root: string): BackupTools {
  return {
    marker: `${root}/has-backup`,
    prefix: ['setpriv', '--pdeathsig', 'KILL'],
    async work(name, signal) {
      const node = [process.execPath, '--disable-warning=ExperimentalWarning', WORKER]
      // The end of the first process of a PID namespace ends all others, as that of a unit does.
      const unit = ['unshare', '--map-root-user', '--mount', '--pid', '--fork', '--kill-child']
      const words = ['--pdeathsig', 'KILL', ...unit, ...node, `${root}/run/apps/.backup/${name}`]
      const worker = spawn('setpriv', words, { stdio: 'inherit', signal, killSignal: 'SIGKILL' })
      const [status] = await once(worker, 'exit').catch(() => [1])
      if (status !== 0) throw new UserError('orlop-backup has failed')
    },
    usageOf: async () => JSON.parse(`${(await readIfThere(`${root}/usage.json`)) ?? JSON.stringify(ROOMY)}`),
  }
}

/**
 * `installBackup` gives a machine the extension, and returns the variables for its appd. The commands of systemd are
 * scripts that write their arguments to `ROOT/systemd.log`, and run `ROOT/on-VERB` if that exists.
 */
export async function installBackup(root: string, programs: string): Promise<NodeJS.ProcessEnv> {
  await mkdir(`${root}/bin`, { recursive: true })
  for (const name of ['systemctl', 'systemd-run']) {
    const script = `#!/bin/sh\necho "${name} $*" >> '${root}/systemd.log'\n[ ! -e '${root}'/on-"$1" ] || . '${root}'/on-"$1"\n`
    await writeFile(`${root}/bin/${name}`, script, { mode: 0o700 })
  }
  await writeFile(`${root}/has-backup`, '')
  return { PATH: [`${root}/bin`, programs, process.env.PATH].join(delimiter) }
}

/** `setFree` makes a machine's disk seem to have this part free; undefined makes it empty again. */
export async function setFree(root: string, part: number | undefined): Promise<void> {
  if (part === undefined) return await rm(`${root}/usage.json`, { force: true })
  await writeFile(
    `${root}/usage.json`,
    JSON.stringify({ ...ROOMY, usedBytes: ROOMY.totalBytes * (1 - part) }),
  )
}

/** `ledgerOf` reads a machine's ledger of an app. */
export async function ledgerOf(root: string, app: string): Promise<Record<string, unknown>> {
  return JSON.parse(await readFile(`${root}/var/lib/apps/.ledgers/${app}.json`, 'utf8'))
}
