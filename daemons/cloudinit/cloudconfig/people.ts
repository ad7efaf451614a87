import type { FileStep, GroupStep, KeysStep, Origin, UserStep } from '../plan/plan.ts'
import { shown } from '../source/shown.ts'
import type { Findings } from './findings.ts'
import { Passwords } from './passwords.ts'
import { plainFile } from './plain-file.ts'
import { isNothing, LINE_LENGTH_MAX, truthOf } from './scalar.ts'
import { ACCOUNT_NAME as NAME } from './schema.ts'
import { keyLine, keyProblem } from './sshkey.ts'
import { View } from './view.ts'

/** `CORE` names the image's administrator, who always gets the top-level SSH keys. */
export const CORE = 'core'
/** The groups of `core` in image/accounts.json. Another default user gets them too. */
export const CORE_GROUPS: readonly string[] = ['docker', 'fleet', 'sudo', 'systemd-journal', 'adm']
/** The rule of `core` in the image. The group `sudo` alone asks for a password. */
const CORE_SUDO = 'ALL=(ALL:ALL) NOPASSWD: ALL'
const SUDOERS_MODE = 0o440
/** Accounts of every machine that people log in to. */
const BUILT_IN = [CORE, 'root']
/** Groups of every machine that configurations often name. */
const IMAGE_GROUPS = [...CORE_GROUPS, ...BUILT_IN, 'users']
const UID_MAX = 2 ** 32 - 2
const SHOWN_CHARACTERS_MAX = 40

/** SSH keys that do not come from the document. */
export interface KeyOptions {
  set: string
  /** The platform's keys, for `core`. */
  keys: readonly string[]
  hostname?: string | undefined
}

/** The name of the default user: that of `user`, or `core`. */
export function defaultUserOf(config: View): string {
  const name = config.map('user').line('name')
  return name !== undefined && NAME.test(name) ? name : CORE
}

/**
 * The steps of `users`, `user`, passwords and `ssh_authorized_keys`. All keys of one user are one set: in the original
 * those of the top level replaced those that `users` gave to `core`.
 */
export function compilePeople(
  config: View,
  options: KeyOptions,
  findings: Findings,
): (GroupStep | UserStep | KeysStep | FileStep)[] {
  const people = new People(options, findings)
  for (const user of config.maps('users')) people.addUser(user)
  people.addDefaultUser(config)
  people.addPasswords(config)
  const keys = keysOf(config, findings)
  for (const user of new Set([CORE, defaultUserOf(config)])) {
    people.addKeys(user, keys, config.at('ssh_authorized_keys'))
    people.addKeys(user, options.keys, { path: 'metadata', line: 0, column: 0 })
  }
  return people.steps()
}

class People {
  readonly #set: string
  readonly #findings: Findings
  readonly #passwords: Passwords
  readonly #groups = new Map<string, GroupStep>()
  readonly #users = new Map<string, UserStep>()
  readonly #keys = new Map<string, { lines: Set<string>; origin: Origin }>()
  readonly #sudoers = new Map<string, FileStep>()

  constructor({ set, hostname }: KeyOptions, findings: Findings) {
    this.#set = set
    this.#findings = findings
    this.#passwords = new Passwords(findings, hostname)
  }

  steps(): (GroupStep | UserStep | KeysStep | FileStep)[] {
    const keys = [...this.#keys].map(([user, { lines, origin }]): KeysStep => {
      return { kind: 'keys', user, set: this.#set, keys: [...lines], origin }
    })
    return [...this.#groups.values(), ...this.#users.values(), ...keys, ...this.#sudoers.values()]
  }

  addUser(user: View): void {
    const name = user.line('name')
    const before = name === undefined ? undefined : this.#users.get(name)
    if (name === undefined) this.#findings.warning(user.origin, 'a user without a name is ignored')
    else if (before === undefined) this.#users.set(name, this.#compile(name, user))
    else
      this.#findings.error(
        user.at('name'),
        `user ${shown(name)} is already defined in line ${before.origin.line}`,
      )
  }

  /** An entry of `users` for the same account decides its fields; `user` adds groups, keys and a password. */
  addDefaultUser(config: View): void {
    if (config.value('user')?.kind !== 'map') return
    const user = config.map('user')
    const name = user.line('name') ?? CORE
    if (!NAME.test(name)) {
      this.#findings.warning(user.origin, `invalid user name '${shown(name)}' is ignored; log in as ${CORE}`)
      return
    }
    const step = this.#compile(name, user)
    const listed = this.#users.get(name)
    const isNew = !BUILT_IN.includes(name)
    const inherited = isNew && !user.has('groups') ? CORE_GROUPS : []
    const groups = [...new Set([...(listed?.groups ?? []), ...step.groups, ...inherited])]
    this.#users.set(name, { ...step, ...listed, groups })
    if (isNew && !this.#sudoers.has(name)) this.#addSudoers(name, [CORE_SUDO], user.origin)
  }

  addPasswords(config: View): void {
    for (const { user, hash, origin } of this.#passwords.ofTop(config, defaultUserOf(config))) {
      const step =
        this.#users.get(user) ??
        (BUILT_IN.includes(user)
          ? { ...compileUser(user, new View(undefined), this.#findings), origin }
          : undefined)
      if (step !== undefined) this.#users.set(user, { ...step, passwordHash: hash })
      else this.#findings.warning(origin, `the password of ${shown(user)} is ignored: add the user to users`)
    }
  }

  addKeys(user: string, lines: readonly string[], origin: Origin): void {
    if (lines.length === 0) return
    const before = this.#keys.get(user) ?? { lines: new Set(), origin }
    for (const line of lines) before.lines.add(line)
    this.#keys.set(user, before)
  }

  #compile(name: string, user: View): UserStep {
    const step = compileUser(name, user, this.#findings)
    const hash = this.#passwords.ofUser(name, user)
    if (hash !== undefined) step.passwordHash = hash
    this.addKeys(name, keysOf(user, this.#findings), user.at('ssh_authorized_keys'))
    if (user.flag('create_groups') !== false) this.#addGroups(step)
    if (user.mentions('sudo')) this.#addSudoers(name, sudoRules(user, this.#findings), user.at('sudo'))
    return step
  }

  /** cloud-init makes the groups that a user names, such as `wheel`. A step leaves an existing group as it is. */
  #addGroups({ groups, primaryGroup, origin }: UserStep): void {
    for (const name of primaryGroup === undefined ? groups : [...groups, primaryGroup]) {
      const owner = this.#users.get(name)
      const comesWithUser = owner?.ownGroup === true && owner.primaryGroup === undefined
      if (NAME.test(name) && !IMAGE_GROUPS.includes(name) && !comesWithUser)
        this.#groups.set(name, { kind: 'group', name, system: true, present: true, origin })
    }
  }

  /** A file without rules takes back those of an earlier boot. */
  #addSudoers(name: string, rules: readonly string[], origin: Origin): void {
    if (!NAME.test(name)) return
    // Quoted, or sudo would take a name in capitals for an alias.
    const text = rules.map(rule => `"${name}" ${rule}\n`).join('')
    const file = plainFile(`/etc/sudoers.d/cloud-config-${name}`, text, origin)
    this.#sudoers.set(name, { ...file, mode: SUDOERS_MODE })
  }
}

function sudoRules(user: View, findings: Findings): string[] {
  return user.texts('sudo').flatMap(({ text, origin }) => {
    const rule = text.trim()
    if (truthOf({ kind: 'text', text, quoted: false, origin }) === false) return []
    if (rule.includes('=') && !/[\0-\x08\x0a-\x1f]|\\$/.test(rule)) return [rule]
    findings.warning(origin, `invalid sudo rule '${shown(rule)}' is ignored: write one like ALL=(ALL) ALL`)
    return []
  })
}

function compileUser(name: string, user: View, findings: Findings): UserStep {
  if (!NAME.test(name)) findings.error(user.at('name'), `invalid user name '${shown(name)}'`)
  for (const key of ['gecos', 'homedir', 'shell'])
    if (user.line(key)?.includes(':')) findings.error(user.at(key), `${key} must not contain a colon`)
  for (const key of ['homedir', 'shell'])
    if (user.line(key)?.startsWith('/') === false) findings.error(user.at(key), `${key} must begin with /`)
  const groups = user.texts('groups').map(({ text, origin }) => ({ text: text.trim(), origin }))
  const primary = user.line('primary_group')
  if (primary !== undefined) groups.push({ text: primary, origin: user.at('primary_group') })
  for (const { text, origin } of groups)
    if (!NAME.test(text)) findings.error(origin, `invalid group name '${shown(text)}'`)
  return {
    kind: 'user',
    name,
    ...optional('uid', uidOf(user, findings)),
    ...optional('gecos', user.line('gecos')),
    ...optional('home', user.line('homedir')),
    ...optional('primaryGroup', primary),
    ...optional('shell', user.line('shell')),
    createHome: user.flag('no_create_home') !== true,
    ownGroup: user.flag('no_user_group') !== true,
    groups: user.texts('groups').map(({ text }) => text.trim()),
    system: user.flag('system') === true,
    present: true,
    existing: 'credentials',
    origin: user.at('name'),
  }
}

function uidOf(user: View, findings: Findings): number | undefined {
  const uid = user.integer('uid')
  if (uid === undefined || uid === 0) return undefined
  if (uid > 0 && uid <= UID_MAX) return uid
  findings.warning(user.at('uid'), `invalid uid ${uid} is ignored`)
  return undefined
}

function optional<Key extends string, Type>(key: Key, value: Type | undefined): Partial<Record<Key, Type>> {
  return (value === undefined ? {} : { [key]: value }) as Partial<Record<Key, Type>>
}

/** `keysOf` warns of and drops the keys that sshd would ignore, so that a damaged key does not block the others. */
function keysOf(holder: View, findings: Findings): string[] {
  const list = holder.value('ssh_authorized_keys')
  // A template that was filled from a missing file leaves such a list, and a machine that nobody can log in to.
  if (list?.kind === 'list' && list.items.length > 0 && list.items.every(isNothing))
    findings.warning(
      holder.at('ssh_authorized_keys'),
      'every item of ssh_authorized_keys is empty: put a public key there',
    )
  return holder.texts('ssh_authorized_keys').flatMap(({ text, origin }) => {
    if (text.length > LINE_LENGTH_MAX) {
      findings.warning(origin, `this key is longer than ${LINE_LENGTH_MAX} characters; it is ignored`)
      return []
    }
    const line = keyLine(text)
    const problem = line.includes('\n') ? 'is more than one line: each key is an item' : keyProblem(line)
    if (problem === undefined) return [line]
    findings.warning(origin, `'${shown(line.slice(0, SHOWN_CHARACTERS_MAX))}' ${problem}; it is ignored`)
    return []
  })
}
