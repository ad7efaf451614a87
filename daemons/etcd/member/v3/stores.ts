import type { Answer, Disk } from '../../env.ts'
import type { HostedStore } from '../../mvcc/hosted.ts'
import { createStore } from '../../mvcc/store.ts'
import { folderAbove } from '../../wal/names.ts'
import { problem } from '../../wal/problem.ts'

/** `segmentFolderOf` returns the default folder of the v3 store, beside that of the snapshots. */
export function segmentFolderOf(snapFolder: string): string {
  return `${folderAbove(snapFolder)}/v3`
}

/** `memoryStore` makes a store without a disk, for a state machine that was given none. */
export function memoryStore(): HostedStore {
  const refuse = (...args: unknown[]): void =>
    (args.at(-1) as Answer)(problem('EROFS', 'this store has no disk'))
  const disk: Disk = {
    makeFolder: refuse,
    list: refuse,
    open: refuse,
    rename: refuse,
    remove: refuse,
    syncFolder: refuse,
  }
  const env = { disk, now: () => 0, random: () => 0, setTimer: () => () => {} }
  return createStore(env, { folder: '', note: () => {}, isReadOnly: true })
}
