import { join } from 'node:path'
import { edits, type Mistake } from '../lib/planted/bug.ts'

const FOLDER = 'daemons/apps/backup/snapshot'

function mistake(name: string, file: string, test: string, from: string, to: string): Mistake {
  return { name, test: join(FOLDER, `${test}.test.ts`), edits: edits(join(FOLDER, `${file}.ts`), [from, to]) }
}

const inExtents = (name: string, from: string, to: string) => mistake(name, 'extents', 'extents', from, to)
const inStore = (name: string, from: string, to: string) =>
  mistake(name, 'host/store', 'host/store', from, to)

const inDiskStore = (name: string, from: string, to: string) =>
  mistake(name, 'host/disk-store', 'host/disk-store', from, to)

/** Mistakes that let a snapshot write to another file, or pass for more than it holds. */
export const SNAPSHOT_LOSSES: readonly Mistake[] = [
  inExtents('a gap between extents is accepted', 'logical !== next', 'false'),
  inExtents('extents are joined over a foreign block', 'last.length === physical', 'last.length <= physical'),
  inExtents('a shared extent is accepted', "'last', 'eof']", "'last', 'eof', 'shared']"),
  inExtents('extents may overlap', 'if (hasOverlap(extents))', 'if (false)'),
  mistake(
    'the end of an extent is not marked',
    'extents',
    'host/store',
    ', logical + length - BLOCK_SECTORS]',
    ']',
  ),
  inStore('the marks are not read back', 'await checkMarks(device, marks)', ''),
  inStore('all marks are alike', 'randomBytes(MARK_BYTES)', 'Buffer.alloc(MARK_BYTES, 1)'),
  inStore('a store that has moved is used', '!== table)', "=== '')"),
  inStore(
    'the store is deleted under its device',
    'await store.unmap()',
    'await store.unmap().catch(() => 0)',
  ),
  inStore(
    'an unlinked store frees its blocks',
    "held.set(file, await open(file, 'wx', 0o600))",
    "await (await open(file, 'wx', 0o600)).close()",
  ),
  inDiskStore('the anchor may hold another file', 'anchor?.inode !== String(ino)', 'anchor === undefined'),
  inDiskStore('the anchor can be detached under its device', 'table + anchorLine(bytes, loop)', 'table'),
  mistake(
    'the snapshots of two disks are taken while the app runs',
    '../worker/host/points',
    '../worker/host/points',
    'snapshots.size < 2',
    'true',
  ),
  mistake(
    'a file that could not be marked is not read again',
    '../worker/host/passes',
    '../worker/host/points',
    'isMarked ? next.sinceMs : pass.sinceMs',
    'next.sinceMs',
  ),
  mistake('an origin with an offset is accepted', 'tables', 'extents', ') 0|snapshot', ') \\d+|snapshot'),
  mistake('a disk below a path counts as STATE', 'mounts', 'mounts', 'parent === mount.id &&', 'false &&'),
]
