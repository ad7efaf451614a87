import { edits, type Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the code that opens, trims and restores etcd's data. */
export const ETCD_LOSSES: readonly Mistake[] = [
  {
    name: 'etcd starts without its log',
    test: 'test/etcd/losses.test.ts',
    grep: '/data without its log/',
    edits: edits('daemons/etcd/cluster/host/bootstrap.ts', [
      "if (state !== 'both') await checkPair(data)",
      '',
    ]),
  },
  {
    name: 'etcd starts from an old log and removes its snapshots',
    test: 'test/etcd/losses.test.ts',
    grep: '/an old copy/',
    edits: edits('daemons/etcd/member/recovery.ts', ['index > lastIndex &&', 'index < lastIndex &&']),
  },
  {
    name: 'etcd restores over an existing log',
    test: 'daemons/etcd/backup/host/restore.test.ts',
    grep: '/separate log/',
    edits: edits('daemons/etcd/backup/host/target.ts', ['name !== PARTIAL_LOG', 'name === PARTIAL_LOG']),
  },
  {
    name: 'a refused --force-new-cluster acts at a later start',
    test: 'test/etcd/losses.test.ts',
    grep: '/was refused/',
    edits: edits('daemons/etcd/cluster/host/force.ts', ['if (step.spends) await data.markForceSpent()', '']),
  },
]
