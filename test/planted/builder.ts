import { edits, type Mistake } from '../lib/planted/bug.ts'

export const BUILDER_MISTAKES: readonly Mistake[] = [
  {
    name: 'cachedIndexUnchecked',
    edits: edits('build/deb/host/suite.ts', [' && sha256(kept) === expected.sha256', '']),
    test: 'build/deb/host/relock.test.ts',
    grep: '/damaged there/',
  },
  {
    name: 'shortBlobTrusted',
    edits: edits('build/deb/host/blobs.ts', ['?.size === size', ' !== undefined']),
    test: 'build/deb/host/unpack.test.ts',
    grep: '/cut short is made again/',
  },
  {
    name: 'linksAcrossOwners',
    edits: edits('build/rootfs/host/tar.ts', [`:\${entry.uid}:\${entry.gid}`, '']),
    test: 'build/rootfs/host/tar.test.ts',
    grep: '/different owners/',
  },
  {
    name: 'modeNotInDigest',
    edits: edits('build/rootfs/host/texts.ts', ['[path, type, mode, uid', '[path, type, uid']),
    test: 'build/rootfs/host/texts.test.ts',
  },
  {
    name: 'outputUnsynced',
    edits: edits('build/fs/host/output.ts', ['await file.sync()', '']),
    test: 'build/fs/host/output.test.ts',
  },
  {
    name: 'wordsNotInKey',
    edits: edits('build/disk/host/images.ts', ['    words,\n', '']),
    test: 'build/disk/host/images.test.ts',
    grep: '/any input changes/',
  },
  {
    name: 'oldThresholdIgnored',
    edits: edits('build/release/host/keeper.ts', ['lacks(root), lacks(next)', 'lacks(next)']),
    test: 'build/release/host/keeper.test.ts',
    grep: '/lower a threshold/',
  },
  {
    name: 'folderModeLost',
    edits: edits('build/extensions/host/outside.ts', ['entry.mode.toString(8)', "'755'"]),
    test: 'build/extensions/host/compose.test.ts',
    grep: '/has a usr alone/',
  },
  {
    name: 'slotBSignedAsA',
    edits: edits('build/secure-boot/host/slot.ts', ["b: config('b')", "b: config('a')"]),
    test: 'build/secure-boot/secure-boot.test.ts',
    grep: '/its own signature/',
  },
]
