import { edits, type Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the code that partitions, formats and wipes disks. */
export const DISKS_LOSSES: readonly Mistake[] = [
  {
    name: 'wipe_table acts again',
    test: 'daemons/cloudinit/apply/host/storage/volumes.test.ts',
    grep: '/acts once/',
    edits: edits('daemons/cloudinit/apply/host/storage/partitions.ts', [
      "marks.whySpared('table', namesOf(disk))",
      'undefined',
    ]),
  },
  {
    name: 'a file system without a GPT is partitioned over',
    test: 'daemons/cloudinit/apply/host/storage/volumes.test.ts',
    grep: '/a refusal/',
    edits: edits('daemons/cloudinit/apply/storage/partitions.ts', [
      "isUsed && scheme !== 'gpt' && !wipe",
      'false',
    ]),
  },
  {
    name: 'an ignored partition for var moves its neighbour',
    test: 'daemons/cloudinit/apply/host/storage/volumes.test.ts',
    grep: '/neighbour/',
    edits: edits('daemons/cloudinit/ignition/boot-disk.ts', ['index === -1 ||', 'true ||']),
  },
  {
    name: 'wipe_table erases the file systems of an MBR',
    test: 'daemons/cloudinit/apply/host/storage/volumes.test.ts',
    grep: '/old start/',
    edits: edits('daemons/cloudinit/apply/storage/partitions.ts', [
      "scheme === 'none' ||",
      "scheme !== 'gpt' ||",
    ]),
  },
  {
    name: 'a random key of LUKS is kept in memory',
    test: 'daemons/cloudinit/apply/host/storage/volumes.test.ts',
    grep: '/random key/',
    edits: edits('daemons/cloudinit/apply/host/storage/luks.ts', [
      "? 'disk' : 'memory'",
      "? 'disk' : 'disk'",
    ]),
  },
  {
    name: 'an array overwrites a used device',
    test: 'daemons/cloudinit/apply/host/storage/volumes.test.ts',
    grep: '/a refusal/',
    edits: edits('daemons/cloudinit/apply/host/storage/raid.ts', [
      'devices.givenUp.has(device.node)',
      'true',
    ]),
  },
  {
    name: 'an unreadable device is formatted',
    test: 'daemons/cloudinit/apply/host/storage/volumes.test.ts',
    grep: '/unreadable/',
    edits: edits('daemons/cloudinit/apply/host/filesystems.ts', ['await needReadable(device, target)', '']),
  },
  {
    name: 'a damaged record lets files on a data disk be overwritten',
    test: 'daemons/cloudinit/apply/host/disks.test.ts',
    grep: '/acts again/',
    edits: edits('daemons/cloudinit/apply/host/once.ts', ['if (paths === undefined)', 'if (false)']),
  },
  {
    name: 'the installer drops a data partition',
    test: 'update-engine/install/host/install.test.ts',
    grep: '/keeps the partitions/',
    edits: edits('update-engine/install/host/install.ts', ['entries.length > 0', 'false']),
  },
  {
    name: 'the installer trusts an empty answer of udev',
    test: 'update-engine/install/host/install.test.ts',
    grep: '/udev/',
    edits: edits('update-engine/install/host/install.ts', ['if (!settings.overwrites)', 'if (false)']),
  },
  {
    name: 'a lost record of wipes is begun again',
    test: 'daemons/cloudinit/apply/host/storage/marks.test.ts',
    grep: '/acts once/',
    edits: edits('daemons/cloudinit/apply/host/records.ts', [
      '  await witnessRecord(name, target)\n}\n\n/**',
      '}\n\n/**',
    ]),
  },
  {
    name: 'STATE grows over a partition that waits for a download',
    test: 'daemons/cloudinit/apply/host/storage/volumes.test.ts',
    grep: '/waits for a download/',
    edits: edits('daemons/cloudinit/apply/host/apply.ts', ['this.#options.pending ?? ', '']),
  },
]
