import { boolFlag, type Command, textFlag } from '../../command.ts'
import { ExitCode, plainFailure } from '../../exit.ts'

/** `etcdctl backup`: reads a data directory of our server, running or not, and asks no server for anything. */
export const BACKUP_COMMAND: Command = {
  name: 'backup',
  usage: 'copy the data directory of a member, to start a new cluster from',
  description: [
    'The member may run meanwhile. The copy has new ids and no other members: give it to the user of etcd, start an',
    'etcd on it, then add members.',
  ],
  flags: [
    textFlag('data-dir', 'the data directory'),
    textFlag('wal-dir', 'the log directory, if it is separate'),
    textFlag('backup-dir', 'directory for the copy'),
    textFlag('backup-wal-dir', 'directory for the copy of the log, to keep it separate'),
    boolFlag('with-v3', 'has no effect'),
  ],
  run: async ({ flags, io }) => {
    const plan = {
      dataDir: flags.text('data-dir'),
      walDir: flags.text('wal-dir'),
      backupDir: flags.text('backup-dir'),
      backupWalDir: flags.text('backup-wal-dir'),
    }
    if (plan.dataDir === '' || plan.backupDir === '')
      throw plainFailure('etcdctl backup needs --data-dir and --backup-dir')
    try {
      const { index, member, cluster } = await io.backUp(plan, line => io.err(`${line}\n`))
      io.err(
        `saved everything up to index ${index} as member ${member} of cluster ${cluster} in ${plan.backupDir}\n`,
      )
      return ExitCode.success
    } catch (error) {
      throw plainFailure(error)
    }
  },
}
