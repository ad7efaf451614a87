import { edits, type Mistake } from '../lib/planted/bug.ts'

const AGENT = 'update-engine/agent/host'
const AGENT_TEST = 'update-engine/agent/install.test.ts'
const INSTALL = 'update-engine/install'

/** Mistakes in the update engine and the installer. */
export const ENGINE_MISTAKES: readonly Mistake[] = [
  {
    // A slot that the disk has corrupted is booted.
    name: 'slotReadBackIgnored',
    edits: edits(`${AGENT}/install.ts`, ['if (problem !== undefined)', 'if (false)']),
    test: AGENT_TEST,
  },
  {
    // The boot loader may fall back to a slot that is half overwritten.
    name: 'slotStaysBootable',
    edits: edits(`${AGENT}/install.ts`, ['state => beginInstall(state, slot)', 'state => state']),
    test: AGENT_TEST,
  },
  {
    // A power cut can leave a bootable slot with half a kernel.
    name: 'bootFileNotSynced',
    edits: edits(`${AGENT}/bootfiles.ts`, ['await file.sync()', '']),
    test: AGENT_TEST,
  },
  {
    // Under Secure Boot, GRUB refuses slot b.
    name: 'signatureOfWrongSlot',
    edits: edits(`${AGENT}/bootfiles.ts`, ['slots[slot]', 'slots.a']),
    test: AGENT_TEST,
  },
  {
    // Keys that a newer image has revoked stay trusted.
    name: 'storedRootAlwaysWins',
    edits: edits('update-engine/agent/roots.ts', [
      'versionOf(stored) > versionOf(own) ? stored : own',
      'stored ?? own',
    ]),
    test: AGENT_TEST,
  },
  {
    // slotctl activates a slot whose kernel is an empty file.
    name: 'emptyKernelCounts',
    edits: edits('update-engine/slots/host/esp.ts', ['file.size > 0', 'file.size >= 0']),
    test: 'update-engine/slots/slotctl.test.ts',
  },
  {
    // A root is accepted whose own threshold is not met, so that no later root may ever be.
    name: 'oneOwnKeySuffices',
    edits: edits('update-engine/release/root.ts', ['count < own.threshold', 'count === 0']),
    test: 'update-engine/release/envelope.test.ts',
  },
  {
    // A mirror can serve the extensions of an old release in place of the running one's.
    name: 'extensionOfAnyRelease',
    edits: edits('update-engine/extensions/host/fetch.ts', ['release.version === version && ', '']),
    test: 'update-engine/extensions/host/fetch.test.ts',
  },
  {
    // A disk of an active RAID or volume group counts as free while nothing is mounted.
    name: 'holderIgnored',
    edits: edits(`${INSTALL}/disks.ts`, ['PARTS.has(type) ? mounted :', 'true ? mounted :']),
    test: `${INSTALL}/disks.test.ts`,
  },
  {
    // After a power cut, the old partition table may lead into new data.
    name: 'erasureNotFlushed',
    edits: edits(`${INSTALL}/write.ts`, ['HEAD_BYTES))\n    await target.flush()', 'HEAD_BYTES))']),
    test: `${INSTALL}/write.test.ts`,
  },
  {
    // A configuration with exactly one error is installed.
    name: 'singleErrorAccepted',
    edits: edits(`${INSTALL}/host/config.ts`, ['if (first === undefined)', 'if (more.length === 0)']),
    test: `${INSTALL}/host/install.test.ts`,
  },
  {
    // The machine is installed without its configuration, so nobody can log in.
    name: 'debugfsTrusted',
    edits: edits(`${INSTALL}/host/state.ts`, ['if (!back.equals(bytes))', 'if (false)']),
    test: `${INSTALL}/host/install.test.ts`,
  },
  {
    // A command that a person types overwrites a disk without --overwrite.
    name: 'kernelWordOverwrites',
    edits: edits(`${INSTALL}/install-flags.ts`, ['(unattended && kernel.overwrites)', 'kernel.overwrites']),
    test: `${INSTALL}/install-flags.test.ts`,
  },
  {
    // -y writes the disk.
    name: 'planWrites',
    edits: edits(`${INSTALL}/host/install.ts`, ["written')\n    return\n", "written')\n"]),
    test: `${INSTALL}/host/install.test.ts`,
  },
]
