import { permissionBits } from '../plan/mode.ts'
import { ETCD, ETCD2, FLANNEL, FLEET, LOCKSMITH, MESH } from './sections.ts'

export type Schema = (TextSchema | BoolSchema | NumberSchema | ListSchema | MapSchema) & {
  /** `deprecated` says why it should not be used any more. */
  deprecated?: string
  /** `refused` says why the key is not supported. Using it is an error. */
  refused?: string
}

/** A text as written in the source. */
export interface TextSchema {
  kind: 'text'
  pattern?: Pick<RegExp, 'test'>
  words?: readonly string[]
  /** `advice` follows the error about another word, in place of a guess at the one that was meant. */
  advice?: string
  /** `lines` allows more than one line. */
  lines?: true
}

export interface BoolSchema {
  kind: 'bool'
  /** Whether `false` is passed on, because it differs from the program's default. */
  keepFalse?: true
}

export interface NumberSchema {
  kind: 'int' | 'float'
}

export interface ListSchema {
  kind: 'list'
  of: Schema
}

export interface MapSchema {
  kind: 'map'
  fields: Fields
}

/** Keys of a map, each with `_`. */
export type Fields = Readonly<Record<string, Schema>>

const text: Schema = { kind: 'text' }
const lines: Schema = { kind: 'text', lines: true }
const bool: Schema = { kind: 'bool' }
const texts: Schema = { kind: 'list', of: { kind: 'text', lines: true } }

function list(fields: Fields): Schema {
  return { kind: 'list', of: { kind: 'map', fields } }
}

const map = (fields: Fields): Schema => ({ kind: 'map', fields })

/** The name of an extension, as its unit is called too. */
export const EXTENSION = /^[a-z0-9][a-z0-9-]{0,31}$/
/** Matches a valid account name (useradd(8)). Names also become part of paths. */
export const ACCOUNT_NAME = /^[A-Za-z_][A-Za-z0-9_-]{0,30}\$?$/
const ENCODINGS = [
  'b64',
  'base64',
  'gz',
  'gzip',
  'gz+b64',
  'gz+base64',
  'gzip+b64',
  'gzip+base64',
  'text/plain',
]
const HOSTS_WORDS = ['localhost', 'template', 'true', 'yes', 'on', 'y', 'false', 'no', 'off', 'n']
const VERBS = [
  'start',
  'stop',
  'restart',
  'reload',
  'try-restart',
  'reload-or-restart',
  'reload-or-try-restart',
]
/** A name or a number of a user, of a group, or of both. */
const OWNER = /^([A-Za-z_][\w.-]*\$?|\d+)?(:([A-Za-z_][\w.-]*\$?|\d+)?)?$/
const FETCHED: Schema = {
  kind: 'text',
  refused: 'keys are not fetched; list them in ssh_authorized_keys',
}

const USER: Fields = {
  name: text,
  passwd: text,
  hashed_passwd: lines,
  plain_text_passwd: lines,
  lock_passwd: bool,
  sudo: texts,
  uid: { kind: 'int' },
  create_groups: bool,
  ssh_authorized_keys: texts,
  coreos_ssh_import_github: FETCHED,
  coreos_ssh_import_github_users: { ...FETCHED, kind: 'list', of: text },
  coreos_ssh_import_url: FETCHED,
  gecos: text,
  homedir: text,
  no_create_home: bool,
  primary_group: text,
  groups: { kind: 'list', of: text },
  no_user_group: bool,
  system: bool,
  no_log_init: bool,
  shell: text,
}

const FILE: Fields = {
  path: text,
  content: lines,
  permissions: { kind: 'text', pattern: { test: text => permissionBits(text) !== undefined } },
  owner: { kind: 'text', pattern: OWNER },
  encoding: { kind: 'text', words: ENCODINGS },
  append: bool,
  // Files are always written after the accounts, which is what people defer them for.
  defer: bool,
}

const UNIT: Fields = {
  name: text,
  content: lines,
  command: { kind: 'text', words: VERBS },
  enable: bool,
  runtime: bool,
  mask: bool,
  drop_ins: list({ name: text, content: lines }),
}

const UPDATE: Fields = {
  mirror: text,
  download_rate: text,
  download_max: text,
  download_user: text,
  download_password: text,
  target: text,
  // A program that rewrites YAML turns `off` into `false`.
  reboot_strategy: { kind: 'text', words: ['etcd-lock', 'reboot', 'off', 'best-effort', 'false'] },
  group: text,
  server: text,
}

const OEM: Fields = { id: text, name: text, version_id: text, home_url: text, bug_report_url: text }

const COREOS: Fields = {
  etcd: { ...map(ETCD), deprecated: 'settings of etcd 0.4 are translated where possible; use etcd2' },
  etcd2: map(ETCD2),
  fleet: map(FLEET),
  mesh: map(MESH),
  flannel: map(FLANNEL),
  locksmith: map(LOCKSMITH),
  update: map(UPDATE),
  oem: map(OEM),
  extensions: { kind: 'list', of: { kind: 'text', pattern: EXTENSION } },
  units: list(UNIT),
}

const CHPASSWD: Fields = {
  expire: bool,
  list: texts,
  users: list({ name: lines, password: lines, type: lines }),
}

/**
 * `CLOUD_CONFIG` is the schema of a whole cloud-config (docs/protocols/provisioning.md, "Keys"), after forms.ts has given
 * each key one form. Keys that only cloud-init has are `lines`: an invalid value of theirs is a warning of its own.
 */
export const CLOUD_CONFIG: MapSchema = {
  kind: 'map',
  fields: {
    hostname: text,
    fqdn: lines,
    prefer_fqdn_over_hostname: bool,
    preserve_hostname: bool,
    ssh_authorized_keys: texts,
    users: list(USER),
    user: map(USER),
    password: lines,
    chpasswd: map(CHPASSWD),
    disable_root: bool,
    package_upgrade: bool,
    write_files: list(FILE),
    manage_etc_hosts: { kind: 'text', words: HOSTS_WORDS },
    once: bool,
    coreos: map(COREOS),
  },
}
