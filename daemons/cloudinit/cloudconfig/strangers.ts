/** Keys that only other systems have in their cloud-config, each with the alternative here. */
const TOP: Readonly<Record<string, string>> = {
  apt: 'the system has no package manager',
  apt_sources: 'the system has no package manager',
  bootcmd: 'write a unit with `command: start`',
  ca_certs: 'write_files the certificate, and name it to the program that needs it',
  chef: 'run it in a container',
  disk_setup: 'use Ignition',
  final_message: 'see `systemctl status coreos-cloudinit`',
  fs_setup: 'use Ignition',
  groups: 'name the groups of a user in users',
  growpart: 'the disk is grown at each boot',
  locale: 'write_files /etc/locale.conf',
  mounts: 'write a .mount unit',
  network: 'write a .network unit',
  ntp: 'write_files /etc/systemd/timesyncd.conf.d/10-ntp.conf',
  package_update: 'the system is updated as a whole',
  packages: 'run it in a container: the system has no package manager',
  phone_home: 'write a unit that does it',
  power_state: 'write a unit that does it',
  puppet: 'run it in a container',
  resize_rootfs: 'the disk is grown at each boot',
  resolv_conf: 'write_files /etc/systemd/resolved.conf.d/10-dns.conf',
  runcmd: 'write a unit with `command: start`',
  salt_minion: 'run it in a container',
  snap: 'run it in a container: the system has no package manager',
  ssh_import_id: 'put the keys into ssh_authorized_keys',
  ssh_keys: 'write_files the keys of the host into /etc/ssh',
  ssh_pwauth: 'write_files /etc/ssh/sshd_config.d/10-password.conf',
  swap: 'write a .swap unit',
  timezone: 'write a unit that runs `timedatectl set-timezone`',
  yum_repos: 'the system has no package manager',
}
const USER: Readonly<Record<string, string>> = {
  expiredate: 'accounts do not expire',
  inactive: 'accounts do not expire',
  no_create_group: 'use no_user_group',
  selinux_user: 'the system has no SELinux',
  ssh_import_id: 'put the keys into ssh_authorized_keys',
  ssh_redirect_user: 'name the user to log in as',
}
const FILE: Readonly<Record<string, string>> = {
  source: 'a file is written from its content',
}

/**
 * `insteadOf` suggests an alternative to a key that other systems have and this one lacks.
 *
 * @param path of the key in the document, with `_`
 */
export function insteadOf(path: string): string | undefined {
  const match = /^(?:(?<list>users?|write_files)(?:\[\d+\])?\.)?(?<key>\w+)$/.exec(path)
  const { list, key } = match?.groups ?? {}
  const table = list === undefined ? TOP : list === 'write_files' ? FILE : USER
  return key !== undefined && Object.hasOwn(table, key) ? table[key] : undefined
}
