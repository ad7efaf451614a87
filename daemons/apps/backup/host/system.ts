import { statfs } from 'node:fs/promises'
import { UserError } from '#lib/errors.ts'
import { tryTool } from '#lib/host/run.ts'
import { borrowedBytes } from '../snapshot/host/volumes.ts'
import type { BackupTools } from './context.ts'

/** The longest that Node can wait, 24 days. The worker ends a restic that stands still, and none that works. */
const WORK_MS_MAX = 2 ** 31 - 1

/** The tools of a machine. restic runs in a slice with a low weight, ends with appd, and is killed first for memory. */
export const SYSTEM_TOOLS: BackupTools = {
  marker: '/usr/bin/restic-rest-server',
  prefix: [
    ...['systemd-run', '--scope', '--quiet', '--collect', '--expand-environment=no', '--slice=backup.slice'],
    ...['setpriv', '--pdeathsig', 'TERM', 'choom', '-n', '500', '--'],
  ],
  async work(name, signal) {
    const unit = `orlop-backup@${name}.service`
    const stop = (): void => void tryTool('systemctl', ['stop', unit]).catch(() => {})
    // A start would join the run that an earlier appd has left.
    await tryTool('systemctl', ['stop', unit])
    signal.throwIfAborted()
    signal.addEventListener('abort', stop)
    const { status } = await tryTool('systemctl', ['start', unit], { timeoutMs: WORK_MS_MAX }).finally(() =>
      signal.removeEventListener('abort', stop),
    )
    if (status !== 0) throw new UserError(`${unit} has failed`, 'see its journal')
  },
  async usageOf(path) {
    const { blocks, bfree, bavail, bsize } = await statfs(path)
    const borrowed = await borrowedBytes(path)
    // As in df, the blocks that are reserved for root count as neither used nor free.
    return { usedBytes: (blocks - bfree) * bsize - borrowed, totalBytes: (blocks - bfree + bavail) * bsize }
  },
}
