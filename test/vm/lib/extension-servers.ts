import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { extensionBuilder } from './extension.ts'
import { type Laboratory, ROOT } from './image.ts'

/** The name of the iSCSI target, whose one disk is the file /var/lib/servers/disk. */
export const TARGET = 'iqn.2026-01.test.orlop:disk'

const RECIPE = {
  summary: 'servers for a test, and one of each kind of file that acts at boot',
  packages: ['samba', 'tgt', 'systemd-cryptsetup'],
  exclude: Object.fromEntries(
    [
      'python3',
      'python3-samba',
      'python3-dnspython',
      'samba-common-bin',
      'libconfig-general-perl',
      'sg3-utils',
    ].map(name => [name, 'not needed']),
  ),
  enable: ['test-smb.service', 'test-target.service'],
  remove: ['usr/sbin/{tgt-admin,tgt-setup-lun}', 'usr/lib/systemd/system/tgt.service'],
}

const FILES = {
  'usr/lib/modules-load.d/servers.conf': 'dm-zero\n',
  'usr/lib/sysctl.d/60-servers.conf': 'vm.swappiness = 17\nvm.vfs_cache_pressure = 71\n',
  'usr/share/dbus-1/system.d/test.orlop.conf':
    '<busconfig><policy user="core"><allow own="test.orlop"/></policy></busconfig>\n',
  'usr/lib/tmpfiles.d/servers.conf': 'd /var/lib/servers/share 0755 core core\nd /run/samba\n',
  'usr/share/servers/smb.conf': `[global]
interfaces = 127.0.0.1
bind interfaces only = yes
load printers = no
[share]
path = /var/lib/servers/share
read only = no
`,
  'usr/lib/systemd/system/test-smb.service': `[Unit]
Wants=remote-fs-pre.target
Before=remote-fs-pre.target
[Service]
Type=notify
ExecStartPre=sh -c '(echo secret; echo secret) | pdbedit -s /usr/share/servers/smb.conf -a -t -u core'
ExecStart=smbd --foreground --no-process-group -s /usr/share/servers/smb.conf
[Install]
WantedBy=multi-user.target
`,
  'usr/lib/systemd/system/test-target.service': `[Unit]
Before=open-iscsi.service iscsid.service
[Service]
Type=notify
ExecStartPre=truncate -s 32M /var/lib/servers/disk
ExecStart=tgtd -f --iscsi portal=127.0.0.1:3260
ExecStartPost=tgtadm --op new --mode target --tid 1 -T ${TARGET}
ExecStartPost=tgtadm --op new --mode logicalunit --tid 1 --lun 1 -b /var/lib/servers/disk
ExecStartPost=tgtadm --op bind --mode target --tid 1 -I ALL
KillSignal=SIGKILL
SuccessExitStatus=SIGKILL
[Install]
WantedBy=multi-user.target
`,
}

/**
 * Builds the extension `servers`: Debian's SMB server and iSCSI target, which listen on the guest's 127.0.0.1. It is
 * built as an installed Orlop builds a user's own recipe, so that the checkout's lock stays as it is.
 *
 * @returns the path of its file
 */
export async function buildServers(laboratory: Laboratory, folder: string): Promise<string> {
  const own = Object.entries(FILES).map(([path, text]) => [`servers/${path}`, text] as const)
  for (const [name, text] of [...own, ['servers.json', JSON.stringify(RECIPE)] as const]) {
    const path = join(folder, 'image/extensions', name)
    await mkdir(dirname(path), { recursive: true })
    await writeFile(path, text)
  }
  const root = join(folder, 'node_modules/orlop')
  await mkdir(dirname(root))
  await symlink(ROOT, root)
  const before = process.cwd()
  process.chdir(folder)
  try {
    return (await (await extensionBuilder(laboratory, folder, { root, quick: true }))('servers')).path
  } finally {
    process.chdir(before)
  }
}
