/** This module exports what other programs need to work on etcd's data: `etcdctl backup`. */
export { type BackupPlan, type BackupReport, backUpData } from './backup/host/copy.ts'
