import { bool, disks, int, list, map, mode, RAID, refused, type Schema, string } from './schema.ts'

const REFERENCE = map({
  source: string,
  http_headers: list(map({ name: string, value: string })),
  verification: map({ hash: string }),
})
const CONTENTS = map({
  source: string,
  compression: string,
  http_headers: list(map({ name: string, value: string })),
  verification: map({ hash: string }),
})
const OWNER = map({ name: string, id: int })
const NODE: Record<string, Schema> = {
  filesystem: string,
  path: string,
  overwrite: bool,
  user: OWNER,
  group: OWNER,
}
const DROP_INS = list(map({ name: string, contents: string }))
const ACCOUNT: Record<string, Schema> = {
  uid: int,
  gecos: string,
  home_dir: string,
  no_create_home: bool,
  primary_group: string,
  groups: list(string),
  no_user_group: bool,
  no_log_init: bool,
  shell: string,
  system: bool,
}
const MOUNT = map({
  device: string,
  format: string,
  wipe_filesystem: bool,
  label: string,
  uuid: string,
  options: list(string),
  create: map({ force: bool, options: list(string) }),
})

/**
 * The sections of version 2, as other languages of its time have them as well.
 *
 * @param reference another configuration
 * @param contents of a file
 * @param extent the start or size of a partition
 */
export function version2(reference: Schema, contents: Schema, extent: Schema = int): Record<string, Schema> {
  return {
    ignition: map({
      version: string,
      config: map({ append: list(reference), replace: reference }),
      timeouts: refused('the timeout is fixed at 10 s, with retries for 5 minutes'),
      proxy: refused('there is no proxy before the machine is configured'),
      security: refused('certificates of your own go to /etc/ssl/certs by storage.files'),
    }),
    storage: map({
      disks: disks({ size: extent, start: extent }),
      raid: RAID,
      filesystems: list(map({ name: string, path: string, mount: MOUNT })),
      files: list(map({ ...NODE, append: bool, contents, mode })),
      directories: list(map({ ...NODE, mode })),
      links: list(map({ ...NODE, target: string, hard: bool })),
    }),
    systemd: map({
      units: list(
        map({
          name: string,
          enable: bool,
          enabled: bool,
          mask: bool,
          contents: string,
          dropins: DROP_INS,
        }),
      ),
    }),
    networkd: map({ units: list(map({ name: string, contents: string, dropins: DROP_INS })) }),
    passwd: map({
      users: list(
        map({
          name: string,
          password_hash: string,
          ssh_authorized_keys: list(string),
          ...ACCOUNT,
          create: map(ACCOUNT),
        }),
      ),
      groups: list(map({ name: string, gid: int, password_hash: string, system: bool })),
    }),
  }
}

/** Ignition 2.0.0 to 2.4.0. */
export const IGNITION_2: Schema = map(version2(REFERENCE, CONTENTS))
