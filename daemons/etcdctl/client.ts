// The interface for appd, whose backups read all keys as `etcdctl copy` does.

export { CopyError } from './v3/copy/entry.ts'
export { checkedBlobs } from './v3/host/commands/snapshot-blobs.ts'
export { V2Source } from './v3/host/copy/v2-source.ts'
export { V3Source } from './v3/host/copy/v3-source.ts'
