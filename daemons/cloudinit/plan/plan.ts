/**
 * `Plan` describes the desired state of a machine, whatever language it was written in: cloud-config, Ignition and
 * Butane are compiled into this, and only this is applied. A plan is data: it can be printed, compared, and applied
 * twice, which changes nothing the second time.
 *
 * Steps are applied in the order of `PHASES`, and within a phase in the order of the plan. All of a plan is checked,
 * and all that it points to is fetched, before anything of it is applied.
 */
export interface Plan {
  steps: Step[]
}

/** `Origin` says where in the configuration a step comes from, for messages. */
export interface Origin {
  /** Path in the document, such as `write_files[2].path` or `storage.files[0]`. */
  path: string
  /** From 1 on; 0 when unknown, as for what a program wrote. */
  line: number
  /** From 1 on; 0 when unknown. */
  column: number
}

export type Content = Inline | Remote

/** Decoded bytes from the configuration itself. */
export interface Inline {
  kind: 'inline'
  bytes: Uint8Array
}

export interface Remote {
  kind: 'remote'
  /** http or https. */
  url: string
  headers: { name: string; value: string }[]
  compression: 'none' | 'gzip'
  /** The hash of the unpacked bytes, in lower-case hexadecimal. */
  hash?: { algorithm: 'sha256' | 'sha512'; digest: string } | undefined
}

/** `Ownership` gives the owner of a path by name, or by number as text. The default is root. */
export interface Ownership {
  user?: string | undefined
  group?: string | undefined
}

interface Common {
  origin: Origin
}

/** `HostnameStep` sets the static and the current hostname. */
export interface HostnameStep extends Common {
  kind: 'hostname'
  name: string
}

/** `GroupStep` creates or removes a group. In an existing group it changes only the fields given here. */
export interface GroupStep extends Common {
  kind: 'group'
  name: string
  gid?: number | undefined
  system: boolean
  /** As in /etc/gshadow. */
  passwordHash?: string | undefined
  /** False: it is removed. */
  present: boolean
}

export interface UserStep extends Common {
  kind: 'user'
  name: string
  /** crypt(3), as in /etc/shadow; absent: `*`, nobody logs in by password. */
  passwordHash?: string
  uid?: number | undefined
  gecos?: string
  home?: string
  createHome: boolean
  /** Absent: a group of the user's own name, unless `ownGroup` is false; then `users`. */
  primaryGroup?: string
  ownGroup: boolean
  groups: string[]
  shell?: string
  system: boolean
  /** False: it is removed. */
  present: boolean
  /**
   * The fields to update in an existing account. `credentials`: its password only, as the original of cloud-config did.
   * `all`: everything that is named here (Ignition).
   */
  existing: 'credentials' | 'all'
}

/** A set of public keys of a user; keys in other sets are not touched. */
export interface KeysStep extends Common {
  kind: 'keys'
  user: string
  /** Name of the set: a file in `~/.ssh/authorized_keys.d`. */
  set: string
  /** Lines of authorized_keys. Empty: the set is removed. */
  keys: string[]
}

/** A directory. Parents that are missing are made with mode 0755. */
export interface DirectoryStep extends Common, Ownership {
  kind: 'directory'
  path: string
  /** Permission bits, 0 to 0o7777; absent: 0755 for a new one, an existing one keeps its own. */
  mode?: number
  /** Whether something else at this path is replaced, a directory with all that is in it. */
  overwrite: boolean
}

/** A file, written beside its place and renamed. Parents that are missing are made with mode 0755. */
export interface FileStep extends Common, Ownership {
  kind: 'file'
  path: string
  /** Absent: an empty file is made unless there is one. */
  content?: Content | undefined
  /** Added behind the content, in this order (Ignition). */
  append: Content[]
  /** Permission bits, 0 to 0o7777; absent: 0644 for a new one, an existing one keeps its own. */
  mode?: number
  /** Whether to replace an existing entry at this path. If not, different content is an error. */
  overwrite: boolean
}

export interface LinkStep extends Common, Ownership {
  kind: 'link'
  path: string
  target: string
  hard: boolean
  overwrite: boolean
}

/** `PartitionEntry` describes a partition. A field that is absent matches any, and so does a start of 0. */
export interface PartitionEntry {
  /** 0: the partition of this label, or else the next free number. */
  number: number
  label?: string | undefined
  startMiB?: number | undefined
  /** 0: up to the next partition, or the end of the disk. */
  sizeMiB?: number | undefined
  guid?: string | undefined
  typeGuid?: string | undefined
  present: boolean
  resize: boolean
  /** `wipe` allows, once, to delete a partition that does not match. */
  wipe: boolean
}

/** The partitions of one disk. Those that it does not list stay, unless the table is wiped. */
export interface PartitionsStep extends Common {
  kind: 'partitions'
  device: string
  wipe: boolean
  partitions: PartitionEntry[]
  /** The entry for /var, which stood at `index` of `partitions`. Nothing uses it, but it decides where the others start. */
  forVar?: { index: number; entry: PartitionEntry; format: FilesystemStep['format'] }
}

/** An array /dev/md/NAME. Its last devices are the spares. */
export interface RaidStep extends Common {
  kind: 'raid'
  name: string
  /** As mdadm prints it, such as `raid1`. */
  level: string
  devices: string[]
  spares: number
  options: string[]
}

/** An encrypted volume /dev/mapper/NAME. With neither key nor TPM it gets a random key. */
export interface LuksStep extends Common {
  kind: 'luks'
  name: string
  device: string
  key?: Content | undefined
  tpm: boolean
  label?: string | undefined
  uuid?: string | undefined
  wipe: boolean
  discard: boolean
  /** Further arguments of `cryptsetup luksFormat`. */
  options: string[]
  /** Further arguments of `cryptsetup open`, which the volume's header keeps. */
  openOptions: string[]
}

/** `VolumeStep` makes devices that file systems, or other such steps, can lie on. */
export type VolumeStep = PartitionsStep | RaidStep | LuksStep

/** Only the installer can encrypt STATE. A running machine warns if it is not. */
export interface EncryptedStateStep extends Common {
  kind: 'encrypted-state'
}

export interface KernelArgumentsStep extends Common {
  kind: 'kernel-arguments'
  add: string[]
  remove: string[]
}

/** A file system on an existing device, made unless it is there. */
export interface FilesystemStep extends Common {
  kind: 'filesystem'
  device: string
  /** `none` asks for a blank device. */
  format: 'ext4' | 'xfs' | 'btrfs' | 'vfat' | 'swap' | 'none'
  label?: string | undefined
  uuid?: string | undefined
  /** `wipe` replaces what the device holds, once. Without it, a different file system on the device is an error. */
  wipe: boolean
  /** Further arguments of mkfs. */
  options: string[]
  /** Where it is mounted while files are written. Only a mount unit keeps it there. */
  path?: string
  mountOptions?: string[]
}

/** A unit of systemd, or a file of systemd-networkd. Its parts are written in this order: content, drop-ins, mask. */
export interface UnitStep extends Common {
  kind: 'unit'
  /** With its suffix. `.network`, `.netdev` and `.link` go to systemd-networkd. */
  name: string
  /** In /run: gone after the next boot. */
  runtime: boolean
  content?: string | undefined
  dropIns: { name: string; content: string }[]
  /** Absent: left as it is. */
  mask?: boolean | undefined
  /** Absent: left as it is. */
  enable?: boolean | undefined
  origin: Origin
}

/** `Verb` names the command that a unit gets after all units are written. */
export type Verb =
  'start' | 'stop' | 'restart' | 'reload' | 'try-restart' | 'reload-or-restart' | 'reload-or-try-restart'

export interface CommandStep extends Common {
  kind: 'command'
  unit: string
  verb: Verb
}

/** Lines `NAME=value` of a file that keeps its other lines, such as /etc/environment and /etc/coreos/update.conf. */
export interface SettingsStep extends Common {
  kind: 'settings'
  path: string
  /** Taken when there is no file at `path` yet; without it, or if it is missing too, one begins empty. */
  template?: string
  values: { name: string; value: string }[]
}

/** A script that runs once all else is done, at every boot, by a transient unit. */
export interface ScriptStep extends Common {
  kind: 'script'
  content: Uint8Array
}

export type Step =
  | HostnameStep
  | GroupStep
  | UserStep
  | KeysStep
  | KernelArgumentsStep
  | EncryptedStateStep
  | VolumeStep
  | FilesystemStep
  | DirectoryStep
  | FileStep
  | LinkStep
  | SettingsStep
  | UnitStep
  | CommandStep
  | ScriptStep

export const PHASES: readonly (readonly Step['kind'][])[] = [
  // The machine may restart for them, and a disk may appear only with them.
  ['kernel-arguments', 'encrypted-state'],
  ['hostname'],
  ['partitions', 'raid', 'luks'],
  // Before the accounts, because a home may lie on a data disk.
  ['filesystem'],
  ['group'],
  ['user', 'keys'],
  ['directory', 'file', 'link'],
  ['settings'],
  ['unit'],
  ['command'],
  ['script'],
]
