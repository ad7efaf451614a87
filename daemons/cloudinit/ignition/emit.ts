import { normalize } from 'node:path/posix'
import { Document, isScalar, visit } from 'yaml'
import { isSecret, UPDATE_CONF } from '#lib/update-conf/keys.ts'
import { lineOf } from '#lib/update-conf/lines.ts'
import { FLANNEL_ENVIRONMENT } from '../cloudconfig/services.ts'
import { hasInstall } from '../cloudconfig/unitfile.ts'
import { lastingOptions } from '../containerlinux/flannel.ts'
import type { Content, FileStep, Ownership, Plan, Step, Verb } from '../plan/plan.ts'
import { compileIgnition } from './compile.ts'
import { compact, emitStorage, ifAny, type Json, type StorageStep } from './emit-storage.ts'

/** A converted plan, and what the target language cannot express. */
export interface Emitted {
  text: string
  /** One line each. */
  lost: string[]
  /** Errors in the converted text, one line each. One language may reject input that another ignores. */
  mistakes: string[]
}

type StepOf<K extends Step['kind']> = Extract<Step, { kind: K }>

/** The oldest version that can express the content, so that the most readers accept it. */
const VERSIONS = { ignition: '3.3.0', butane: '1.0.0' }
/** These add `discard` and `openOptions` of LUKS. */
const NEWER_VERSIONS = { ignition: '3.4.0', butane: '1.1.0' }
const STARTING: ReadonlySet<Verb> = new Set(['start', 'restart', 'reload-or-restart'])
const PERMISSIONS = 0o777
const NETWORK = /\.(network|netdev|link)$/
const SCRIPT = '/opt/bin/user-data'
/** The attributes of files that the conversion generates. */
const OURS = { mode: 0o644, overwrite: true }

/** `emitPlan` writes a plan as Ignition or Butane. It reports everything that the language cannot express. */
export function emitPlan(plan: Plan, language: 'ignition' | 'butane'): Emitted {
  const emitter = new Emitter(language)
  const isOptions = (step: Step): step is FileStep =>
    step.kind === 'file' && step.path === FLANNEL_ENVIRONMENT
  for (const step of plan.steps.flatMap(step => (isOptions(step) ? lastingOptions(step) : [step])))
    emitter.add(step)
  if (plan.steps.some(takesDefaultAddresses))
    emitter.lost.push(
      'mesh: the default of addresses cannot be expressed; write "addresses: [$private_ipv4]"',
    )
  const text = emitter.text()
  const mistakes = compileIgnition(text, language).findings.filter(({ severity }) => severity === 'error')
  return { text, lost: emitter.lost, mistakes: mistakes.map(({ message }) => message) }
}

/** Without `addresses` meshd takes the source of the default route, which may be the same on all machines. */
function takesDefaultAddresses(step: Step): boolean {
  if (step.kind !== 'file' || step.origin.path !== 'coreos.mesh' || step.content?.kind !== 'inline')
    return false
  return !('addresses' in JSON.parse(Buffer.from(step.content.bytes).toString()))
}

class Emitter {
  readonly lost: string[] = []
  readonly #language: 'ignition' | 'butane'
  readonly #users = new Map<string, Json>()
  readonly #groups: Json[] = []
  readonly #files = new Map<string, Json>()
  /** Files whose settings include a password. */
  readonly #secrets = new Set<string>()
  /** The lines to append to files that keep their other lines, by path. */
  readonly #lines = new Map<string, string[]>()
  readonly #directories: Json[] = []
  readonly #links: Json[] = []
  readonly #storage: StorageStep[] = []
  #kernelArguments: Json | undefined
  readonly #units = new Map<string, Json>()

  constructor(language: 'ignition' | 'butane') {
    this.#language = language
  }

  add(step: Step): void {
    switch (step.kind) {
      case 'hostname':
        this.#put('/etc/hostname', inline(step.name), OURS)
        return
      case 'group':
        this.#group(step)
        return
      case 'user':
        this.#user(step)
        return
      case 'keys':
        this.#keys(step)
        return
      case 'kernel-arguments':
        this.#kernelArguments = compact({ shouldExist: ifAny(step.add), shouldNotExist: ifAny(step.remove) })
        return
      case 'encrypted-state':
      case 'partitions':
      case 'raid':
      case 'luks':
      case 'filesystem':
        this.#storage.push(step)
        return
      case 'directory':
        this.#directory(step)
        return
      case 'file':
        this.#file(step)
        return
      case 'link':
        this.#link(step)
        return
      case 'settings':
        this.#settings(step)
        return
      case 'unit':
        this.#unit(step)
        return
      case 'command':
        this.#command(step.unit, step.verb)
        return
      case 'script':
        this.#script(step.content)
    }
  }

  text(): string {
    const list = (items: Iterable<Json>) => {
      const all = [...items]
      return all.length === 0 ? undefined : all
    }
    const section = (fields: Json) =>
      Object.values(fields).some(value => value !== undefined) ? compact(fields) : undefined
    const body = compact({
      kernelArguments: this.#kernelArguments,
      passwd: section({ users: list(this.#users.values()), groups: list(this.#groups) }),
      storage: section({
        ...emitStorage(this.#storage, content => this.#resource(content)),
        directories: list(this.#directories),
        files: list(this.#allFiles()),
        links: list(this.#links),
      }),
      systemd: section({ units: list(this.#units.values()) }),
    })
    const isNewer = this.#storage.some(
      one => one.kind === 'luks' && (one.discard || one.openOptions.length > 0),
    )
    const version = (isNewer ? NEWER_VERSIONS : VERSIONS)[this.#language]
    if (this.#language === 'ignition')
      return `${JSON.stringify({ ignition: { version }, ...body }, null, 2)}\n`
    return writeYaml({ variant: 'flatcar', version, ...(snake(body) as Json) })
  }

  #user(step: StepOf<'user'>): void {
    const before = this.#users.get(step.name)
    this.#users.set(
      step.name,
      compact({
        name: step.name,
        passwordHash: step.passwordHash,
        uid: step.uid,
        gecos: step.gecos,
        homeDir: step.home,
        noCreateHome: step.createHome ? undefined : true,
        primaryGroup: step.primaryGroup,
        noUserGroup: step.ownGroup ? undefined : true,
        groups: step.groups.length > 0 ? step.groups : undefined,
        shell: step.shell,
        system: step.system || undefined,
        shouldExist: step.present ? undefined : false,
        sshAuthorizedKeys: before?.sshAuthorizedKeys,
      }),
    )
  }

  #group({ name, gid, passwordHash, system, present }: StepOf<'group'>): void {
    this.#groups.push(
      compact({
        name,
        gid,
        passwordHash,
        system: system || undefined,
        shouldExist: present ? undefined : false,
      }),
    )
  }

  #keys({ user: name, keys }: StepOf<'keys'>): void {
    const user = this.#users.get(name) ?? { name }
    // A key that is in two sets appears once.
    const all = new Set([...((user.sshAuthorizedKeys ?? []) as string[]), ...keys])
    this.#users.set(name, { ...user, sshAuthorizedKeys: [...all] })
  }

  #directory(step: StepOf<'directory'>): void {
    const { overwrite } = step
    const path = normalize(step.path)
    this.#directories.push(
      compact({ path, mode: this.#mode(path, step.mode), overwrite: overwrite || undefined, ...owner(step) }),
    )
  }

  #link(step: StepOf<'link'>): void {
    const { target, hard, overwrite } = step
    const path = normalize(step.path)
    this.#links.push(
      compact({ path, target, hard: hard || undefined, overwrite: overwrite || undefined, ...owner(step) }),
    )
  }

  #file(step: StepOf<'file'>): void {
    const append = step.append.map(content => this.#resource(content))
    this.#put(step.path, step.content, {
      mode: this.#mode(normalize(step.path), step.mode),
      // Only contents overwrite anything.
      overwrite: (step.overwrite && step.content !== undefined) || undefined,
      append: append.length > 0 ? append : undefined,
      ...owner(step),
    })
  }

  #put(given: string, content: Content | undefined, more: Json): void {
    const path = normalize(given)
    const contents = content === undefined ? undefined : this.#resource(content)
    this.#files.set(path, compact({ path, contents, ...more }))
  }

  #settings({ path, values }: StepOf<'settings'>): void {
    const lines = this.#lines.get(normalize(path)) ?? []
    const added = values.map(({ name, value }) =>
      path === UPDATE_CONF ? lineOf(name, value) : `${name}=${value}`,
    )
    this.#lines.set(normalize(path), [...lines, ...added.map(line => `${line}\n`)])
    if (values.some(({ name }) => isSecret(name))) this.#secrets.add(normalize(path))
  }

  /** Returns all files. Settings are appended, because readers of such files take the last value of a name. */
  #allFiles(): Json[] {
    const files = new Map(this.#files)
    for (const [path, lines] of this.#lines) {
      const file = files.get(path) ?? { path }
      const append = [...((file.append ?? []) as Json[]), this.#resource(inline(lines.join('')))]
      files.set(path, this.#secrets.has(path) ? { ...file, mode: 0o600, append } : { ...file, append })
    }
    return [...files.values()]
  }

  /** Versions before 3.4.0 know nothing of these bits, and not every reader knows 3.4.0. */
  #mode(path: string, mode: number | undefined): number | undefined {
    if (mode === undefined || mode <= PERMISSIONS) return mode
    const special = (mode & ~PERMISSIONS).toString(8).padStart(5, '0')
    this.lost.push(`${path}: mode ${special} cannot be expressed; set it from a unit`)
    return mode & PERMISSIONS
  }

  #script(content: Uint8Array): void {
    this.#put(SCRIPT, { kind: 'inline', bytes: content }, { mode: 0o755, overwrite: true })
    const contents = `[Service]\nType=oneshot\nExecStart=/bin/bash ${SCRIPT}\n\n[Install]\nWantedBy=multi-user.target\n`
    this.#units.set('user-data.service', { name: 'user-data.service', enabled: true, contents })
  }

  /** Adds a unit. A cloud-config rewrites runtime units at each boot; here they are written once, persistently. */
  #unit({ name, content, dropIns, mask, enable }: StepOf<'unit'>): void {
    if (NETWORK.test(name)) {
      const path = `/etc/systemd/network/${name}`
      if (content !== undefined) this.#put(path, inline(content), OURS)
      for (const dropIn of dropIns) this.#put(`${path}.d/${dropIn.name}`, inline(dropIn.content), OURS)
      return
    }
    const before = this.#units.get(name)
    const dropins = new Map(((before?.dropins ?? []) as Json[]).map(one => [one.name, one]))
    for (const dropIn of dropIns) dropins.set(dropIn.name, { name: dropIn.name, contents: dropIn.content })
    const contents = content ?? before?.contents
    const isEnabled = enable ?? before?.enabled
    const isInVain = isEnabled === true && typeof contents === 'string' && !hasInstall(contents)
    if (isInVain) this.lost.push(`enable ${name}: does nothing without an [Install] section`)
    const merged = compact({
      name,
      enabled: isInVain ? undefined : isEnabled,
      mask: mask ?? before?.mask,
      contents,
      dropins: dropins.size > 0 ? [...dropins.values()] : undefined,
    })
    this.#units.set(name, merged)
  }

  /** Converts a start command to enabling the unit, the only way to start it at every boot. */
  #command(name: string, verb: Verb): void {
    const unit = this.#units.get(name) ?? { name }
    const contents = unit.contents
    const canEnable = typeof contents !== 'string' || hasInstall(contents)
    if (STARTING.has(verb) && canEnable) {
      this.#units.set(name, compact({ ...unit, enabled: true }))
      return
    }
    const instead = STARTING.has(verb)
      ? 'give it an [Install] section'
      : verb === 'stop'
        ? 'mask it'
        : 'leave it out'
    this.lost.push(`${verb} ${name}: a command cannot be expressed; ${instead}`)
  }

  #resource(content: Content): Json {
    if (content.kind === 'remote') {
      const { url, headers, compression, hash } = content
      return compact({
        source: url,
        compression: compression === 'none' ? undefined : compression,
        httpHeaders: headers.length > 0 ? headers : undefined,
        verification: hash === undefined ? undefined : { hash: `${hash.algorithm}-${hash.digest}` },
      })
    }
    const bytes = Buffer.from(content.bytes)
    const text = bytes.toString('utf8')
    const isText = Buffer.from(text, 'utf8').equals(bytes) && !text.includes('\0')
    if (isText && this.#language === 'butane') return { inline: text }
    return {
      source: isText ? `data:,${percentEncode(text)}` : `data:;base64,${bytes.toString('base64')}`,
    }
  }
}

/** As the documentation of Butane writes it: modes are octal. */
function writeYaml(value: Json): string {
  const document = new Document(value, { version: '1.1' })
  visit(document, {
    Pair(_key, { key, value: mode }) {
      if (isScalar(key) && key.value === 'mode' && isScalar(mode)) mode.format = 'OCT'
    },
  })
  return document.toString({ lineWidth: 0, directives: false })
}

/** A dollar stays, as addresses are put in for `$private_ipv4` before anything is decoded. */
function percentEncode(text: string): string {
  return encodeURIComponent(text).replaceAll('%24', '$')
}

function inline(text: string): Content {
  return { kind: 'inline', bytes: Buffer.from(text) }
}

function owner({ user, group }: Ownership): Json {
  const named = (name: string | undefined) =>
    name === undefined ? undefined : /^\d+$/.test(name) ? { id: Number(name) } : { name }
  return { user: named(user), group: named(group) }
}

/** Keys in the manner of Butane. */
function snake(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(snake)
  if (typeof value !== 'object' || value === null) return value
  const name = (key: string) =>
    key.replace(/MiB$/, 'Mib').replaceAll(/[A-Z]/g, letter => `_${letter.toLowerCase()}`)
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [name(key), snake(one)]))
}
