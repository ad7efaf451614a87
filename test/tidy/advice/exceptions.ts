// What the finder cannot tell from a source. A line that no longer applies fails the test.

const ARCH = ['', ' --arch arm64']

/** `fillingsOf` says what a template's expression may be, where it is more than one operand or value. */
export function fillingsOf(path: string, expression: string): readonly string[] | undefined {
  return expression.startsWith('archWords(') ? ARCH : FILLINGS[path]?.[expression]
}

export const FILLINGS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  'build/cli/host/choice.ts': { command: ['cluster status', 'cluster remove NAME', 'apps'] },
  'build/cli/host/verbs.ts': { other: ['up', 'halt', 'reload'], name: ['list-units'] },
  'daemons/fleetctl/commands/app-or-units.ts': { name: ['start', 'stop', 'restart'] },
  'daemons/fleetctl/apps/host/forward.ts': { words: ['shop db'] },
  'build/cli/host/push.ts': { words: ['-from=/var/tmp/release -target=1.0.0 -retry'] },
  'build/cli/host/pxe.ts': { flags: ['--version 1.0.0 --arch arm64 --variant minimal'] },
  'build/cluster/host/rekey.ts': { command: ['rekey', 'apply --rotate'] },
  'daemons/etcdctl/v3/host/commands/snapshot.ts': { 'command.name': ['status FILE', 'restore FILE'] },
}

/** By file, the beginnings of texts that have a program's name, and that nobody is told to type. */
export const NO_ADVICE: Readonly<Record<string, readonly string[]>> = {
  // The frames of help and usage lines. Their commands come from the program's own table.
  'build/cli/command.ts': ['orlop §'],
  'build/cli/help-page.ts': ['orlop §'],
  'build/cli/host/help.ts': ['orlop COMMAND'],
  'daemons/etcdctl/help.ts': ['etcdctl -', 'etcdctl command'],
  'daemons/etcdctl/host/program.ts': ['etcdctl §'],
  'daemons/fleetctl/apps/host/exec.ts': ['fleetctl §'],
  'daemons/fleetctl/help.ts': ['fleetctl - ', 'fleetctl <command>', 'fleetctl §'],
  'daemons/mesh/ctl/program.ts': ['meshctl COMMAND', 'meshctl §'],
  // The user's own command, with the words that it lacked.
  'build/cli/verbs.ts': ['fleetctl §§'],
  'build/cli/host/program.ts': ['npm run orlop -- §', 'npm run orlop -- cluster §'],
  // A program as the subject or object of a sentence, or before its version.
  'build/bundle/host/fleetctl.ts': ['fleetctl needs Node'],
  'build/cli/host/version.ts': ['orlop §'],
  'build/cluster/etcd.ts': ['orlop cluster'],
  'build/cluster/scripts/jump.ts': ['orlop cluster'],
  'build/cluster/settings.ts': ['orlop cluster'],
  'build/cluster/user-data.ts': ['orlop cluster'],
  'daemons/fleetctl/drivers/version.ts': ['fleetctl up'],
  'daemons/fleetctl/program.ts': ['fleetctl version §'],
  // Lists of names, labels, and the salts of hashes.
  'build/bundle/loader.ts': [
    'coreos-cloudinit etcd',
    'etcdctl etcdutl',
    'etcdutl fleetctl',
    'fleetctl fleetd',
    'locksmithctl locksmithd',
  ],
  'build/cli/calling.ts': ['orlop --'],
  'build/cli/completion.ts': ['orlop -'],
  'build/cli/help-texts.ts': ['fleetctl halt'],
  'build/cli/orlop.mjs': ['fleetctl console'],
  'build/disk/uuid.ts': ['orlop uuid'],
  'build/fs/host/erofs.ts': ['orlop verity'],
  'build/rootfs/components.ts': ['orlop binary', 'orlop files'],
  'build/vm/cluster/members.ts': ['orlop cluster §'],
  'daemons/cloudinit/main.ts': ['coreos-cloudinit orlop'],
  'daemons/etcd/member/v3/export.ts': ['orlop etcd snapshot'],
  'daemons/lib/apps/translate/system.ts': ['orlop os-release'],
  'daemons/mesh/host/psk.ts': ['orlop mesh door'],
  'daemons/support/journal.ts': [
    'coreos-cloudinit coreos',
    'extensionctl slotctl',
    'slotctl modprobe',
    'orlop initrd',
  ],
  'image/initrd/init': ['orlop initrd'],
  // Lines of scripts, which machines run.
  'build/cluster/scripts/install.ts': ['orlop-install -d §'],
  'build/cluster/scripts/members.ts': ['orlop-reset --yes'],
  'daemons/cloudinit/containerlinux/flannel.ts': ['etcdctl §'],
}

/** Units start these programs, whose names are also the words for them in our messages. `toolbox` takes any words. */
export const UNJUDGED: readonly string[] =
  `appctl appd discovery etcd fleetd locksmithd meshd orlop-backup orlop-redeploy
  toolbox update_engine`.split(/\s+/)
