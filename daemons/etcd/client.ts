/** This module exports what other programs need to work on etcd's data: `etcdctl backup`, `etcdutl` and `discovery`. */
import type * as Defragment from './offline/host/defragment.ts'
import type * as Files from './offline/host/snapshot-file.ts'

export { type BackupPlan, type BackupReport, backUpData } from './backup/host/copy.ts'
export type { SnapshotFacts, SnapshotPlan } from './offline/host/snapshot-file.ts'
export { answerError } from './store/answer.ts'
export { StoreError } from './store/errors.ts'
export { PERMANENT } from './store/node.ts'
export { quote } from './store/quote.ts'
export { type KeysRequest, readRequest } from './store/request.ts'

// These load their code when they are called, because every run of etcdctl imports this module.

export const inspectSnapshot: typeof Files.inspectSnapshot = async (file, options) =>
  (await import('./offline/host/snapshot-file.ts')).inspectSnapshot(file, options)

export const restoreSnapshot: typeof Files.restoreSnapshotFile = async plan =>
  (await import('./offline/host/snapshot-file.ts')).restoreSnapshotFile(plan)

export const defragmentData: typeof Defragment.defragmentData = async (dataDir, walDir) =>
  (await import('./offline/host/defragment.ts')).defragmentData(dataDir, walDir)
